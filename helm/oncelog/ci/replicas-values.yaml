# Three brokers with a private load balancer and a name each, and one certificate for all of them.
replicas: 3
cluster:
  enabled: true
  database:
    existingSecret: orders-db
  bucket:
    url: s3://example-oncelog/orders
    existingSecret: orders-bucket
listeners:
  external:
    enabled: true
    # Clients bootstrap here.
    advertised: kafka.example.com:9094
    service:
      annotations:
        external-dns.alpha.kubernetes.io/hostname: kafka.example.com
        service.beta.kubernetes.io/aws-load-balancer-scheme: internal
      loadBalancerSourceRanges: [10.0.0.0/8]
    perPod:
      advertised: kafka-{ordinal}.example.com:9094
      annotations:
        external-dns.alpha.kubernetes.io/hostname: kafka-{ordinal}.example.com
security:
  tls:
    certManager:
      issuerRef: {name: company-ca, kind: ClusterIssuer}
  users:
    existingSecret: broker-users
metrics:
  podMonitor:
    enabled: true
test:
  user: shop
