# Three brokers on the database of examples/cloudnativepg.yaml and on Amazon S3, with the relay and a NetworkPolicy.
replicas: 3
relay:
  enabled: true
cluster:
  enabled: true
  database:
    existingSecret: orders-db-app
    key: uri
    caSecret: orders-db-ca
  bucket:
    url: s3://example-oncelog/orders
    region: eu-west-1
    existingSecret: orders-bucket
  egress:
    - to:
        - podSelector:
            matchLabels:
              cnpg.io/cluster: orders-db
      ports:
        - {port: 5432, protocol: TCP}
    - ports:
        - {port: 443, protocol: TCP}
resources:
  requests:
    ephemeral-storage: 9Gi
networkPolicy:
  enabled: true
metrics:
  serviceMonitor:
    enabled: true
