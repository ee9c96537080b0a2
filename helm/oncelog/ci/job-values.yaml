# What `helm template` gets for an export: the release's values, and those of the Job. The brokers reach Cloud SQL
# through its proxy, and have a password that a secret manager renews.
replicas: 3
cluster:
  enabled: true
  database: {existingSecret: orders-db, passwordSecret: orders-db-password, replication: storage}
  bucket: {url: s3://example-oncelog/orders, endpoint: "https://storage.googleapis.com", region: auto, existingSecret: orders-bucket}
  egress:
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 3307, protocol: TCP}
config:
  cluster: {bucket_deletes: single}
extraContainers:
  - name: cloud-sql-proxy
    image: gcr.io/cloud-sql-connectors/cloud-sql-proxy:2
    args: [example:europe-west1:orders]
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
networkPolicy:
  enabled: true
job:
  args: [export, /claim/march]
  claim: exports
