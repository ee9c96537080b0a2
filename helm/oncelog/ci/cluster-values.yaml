# Cluster mode on a PostgreSQL and an S3 server in this Kubernetes cluster, with keys and a NetworkPolicy.
cluster:
  enabled: true
  database:
    existingSecret: orders-db-app
    key: uri
    caSecret: orders-db-ca
  bucket:
    url: s3://oncelog/orders
    endpoint: https://s3.storage.svc.cluster.local:8333
    existingSecret: orders-bucket
    caSecret: storage-ca
  cacheSize: 2Gi
  egress:
    - to:
        - podSelector:
            matchLabels:
              app: orders-db
      ports:
        - {port: 5432, protocol: TCP}
    - to:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: storage
      ports:
        - {port: 8333, protocol: TCP}
config:
  cluster:
    history_ms: 21600000
resources:
  requests:
    # The scheduler then picks a node that has room for the cache's volume.
    ephemeral-storage: 5Gi
networkPolicy:
  enabled: true
metrics:
  podMonitor:
    enabled: true
