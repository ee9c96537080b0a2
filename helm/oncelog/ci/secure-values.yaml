# SASL_SSL with a certificate, users and an admin token from Secrets that exist, and ACLs. The chart generates the token
# for Prometheus.
security:
  tls:
    existingSecret: broker-tls
  users:
    existingSecret: broker-users
  adminToken:
    existingSecret: broker-admin
  acl:
    enabled: true
    superUsers: ["User:admin"]
    rules:
      - allow shop Read,Write topic orders-*
      - allow shop Write transactional-id shop-*
metrics:
  serviceMonitor:
    enabled: true
