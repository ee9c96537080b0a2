# A cluster whose bucket is replicated to a second region, where the check has keys that can only read.
replicas: 3
cluster:
  enabled: true
  database: {existingSecret: orders-db}
  bucket:
    url: s3://example-oncelog/orders
    region: eu-west-1
    credentials: web-identity
    roleArn: arn:aws:iam::111122223333:role/orders
  replica: {url: s3://example-oncelog-replica/orders, region: eu-north-1, existingSecret: orders-replica}
  egress:
    - ports:
        - {port: 443, protocol: TCP}
        - {port: 5432, protocol: TCP}
networkPolicy:
  enabled: true
