# Only the listed sources can reach the broker. The cluster's network plugin must enforce NetworkPolicies.
networkPolicy:
  enabled: true
  # Besides Pods of the release's own namespace that have the label orders-oncelog-client: "true".
  clients:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: payments
  externalClients:
    - ipBlock:
        cidr: 10.20.0.0/16
  admin:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
listeners:
  external:
    enabled: true
    advertised: kafka.example.com:9094
    service:
      # The load balancer filters too, if the cloud provider supports it.
      loadBalancerSourceRanges: [10.20.0.0/16]
      # Otherwise connections may seem to come from a node, which is not in the range.
      externalTrafficPolicy: Local
