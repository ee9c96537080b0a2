# Cluster mode on Amazon RDS Multi-AZ and S3. The service account's token is exchanged for the keys of a role.
cluster:
  enabled: true
  database:
    existingSecret: orders-db
    caSecret: rds-ca
    replication: storage
  bucket:
    url: s3://example-oncelog/orders
    region: eu-west-1
    credentials: web-identity
    roleArn: arn:aws:iam::111122223333:role/orders-oncelog
