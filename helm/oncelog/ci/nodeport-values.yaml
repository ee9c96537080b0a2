# Clients outside use the node's address; it is filled in when the Pod starts.
listeners:
  internal:
    advertise: service
  external:
    enabled: true
    openToAll: true
    service:
      type: NodePort
      nodePort: 30094
