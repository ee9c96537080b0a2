# A certificate from cert-manager on every port; passwords inside the cluster, client certificates from outside.
security:
  tls:
    certManager:
      issuerRef: {name: company-ca, kind: ClusterIssuer}
      extraHosts: [192.0.2.7]
    clientCaSecret: clients-ca
    admin: true
    console: true
  users:
    existingSecret: broker-users
  # Argo CD needs this, because it cannot keep a token that the chart generates.
  metricsToken:
    existingSecret: broker-metrics
listeners:
  external:
    enabled: true
    advertised: kafka.example.com:9094
    protocol: SSL
    clientAuth: required
console:
  service:
    enabled: true
metrics:
  podMonitor:
    enabled: true
test:
  user: shop
  external: true
  clientCertSecret: test-client
