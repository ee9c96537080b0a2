# The values that the other examples do not cover.
image:
  registry: registry.example.com/team
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
imagePullSecrets:
  - name: registry
fullnameOverride: payments-log
clusterDomain: cluster.example
listeners:
  internal:
    port: 19092
    advertised: log.payments.example.com:19092
  external:
    enabled: true
    port: 19094
    advertised: "broker-{ordinal}.example.com:443"
    service:
      type: ClusterIP
      port: 443
admin:
  port: 8080
console:
  port: 8081
  service:
    enabled: true
    annotations:
      example.com/owner: payments
service:
  port: 9192
  annotations:
    example.com/owner: payments
config:
  durability: strict
  storage:
    journal_bytes: 134217728
  transactions:
    max_timeout_ms: 60000
  net:
    max_connections: 500
  tracing:
    endpoint: http://collector.observability:4318
    sample_ratio: 0.25
extraEnv:
  - name: OTEL_RESOURCE_ATTRIBUTES
    value: deployment.environment.name=test
extraEnvFrom:
  - configMapRef:
      name: more-settings
extraArgs: [--set, log.level=debug]
extraVolumes:
  - name: more
    emptyDir: {}
extraVolumeMounts:
  - name: more
    mountPath: /more
extraContainers:
  - name: beside
    image: registry.example.com/beside:1
extraInitContainers:
  - name: before
    image: registry.example.com/before:1
extraObjects:
  - apiVersion: v1
    kind: ConfigMap
    metadata:
      name: '{{ include "oncelog.fullname" . }}-more'
    data:
      bootstrap: '{{ include "oncelog.bootstrap" . }}'
persistence:
  size: 1Ti
  storageClass: "-"
  accessModes: [ReadWriteOncePod]
  annotations:
    example.com/backup: daily
  whenDeleted: Delete
minReadySeconds: 5
podLabels:
  example.com/tier: data
podAnnotations:
  example.com/note: "yes"
commonLabels:
  example.com/team: payments
nodeSelector:
  kubernetes.io/arch: amd64
tolerations:
  - key: data
    operator: Exists
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 1
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: oncelog
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
priorityClassName: high
podSpec:
  hostUsers: false
networkPolicy:
  enabled: true
  clients:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: payments
  externalClients:
    - ipBlock:
        cidr: 10.0.0.0/8
  admin:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
  egress:
    - ports:
        - port: 4318
          protocol: TCP
