# The console behind your authenticating proxy. Only the proxy's namespace can reach it.
console:
  readOnly: false
  hosts: [oncelog.example.com]
  service:
    enabled: true
    port: 80
networkPolicy:
  enabled: true
  console:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: ingress
