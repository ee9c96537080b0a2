# The console behind a proxy of yours that asks who is there. Only the proxy's namespace reaches it.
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
