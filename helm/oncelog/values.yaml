# Every value, its default and what it is for. Names that are not here are refused (values.schema.json).

## What runs ---------------------------------------------------------------------------------------------------------

image:
  # Your registry, such as registry.example.com/team, put before the repository for every Pod: there is no public image.
  registry: ""
  # The image's name.
  repository: oncelog
  # The chart's appVersion unless set.
  tag: ""
  # sha256:…; wins over the tag.
  digest: ""
  # When nodes ask the registry: Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Secrets of the registry, as a list of {name: …}.
imagePullSecrets: []

# Instead of the chart's name in the names of objects.
nameOverride: ""
# The whole of that name.
fullnameOverride: ""
# The domain of the cluster's DNS, part of what clients are told to connect to.
clusterDomain: cluster.local

# One, and nothing else: oncelog is one node, without replication. More would be brokers that know nothing of each other.
replicas: 1

## How the broker is set ---------------------------------------------------------------------------------------------

# oncelog's own settings by their own names, as in oncelog.toml; they become environment variables. `oncelog config`
# lists them all. The data directory, the listeners, the admin port and the console are the chart's. A change is a change of
# the Pod, so that no checksum of a ConfigMap is needed to have it restarted.
#
# config:
#   durability: strict
#   topics:
#     default_partitions: 3
config: {}

listeners:
  # For clients in this cluster, which bootstrap at the client Service.
  internal:
    # The container's port.
    port: 9092
    # What they are then told to connect to. pod: the Pod's own name, which stays reachable while the broker is not
    # ready. service: the client Service, which only leads to a ready broker, and whose address no client caches too long.
    advertise: pod
    # A name of your own instead, such as kafka.example.com or kafka.example.com:9092.
    advertised: ""
    # PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. Unless set, it has TLS if there is a certificate, and SASL if there are
    # users or config.sasl.oauth.jwks.
    protocol: ""
    # Whether clients show a certificate: none, requested or required.
    clientAuth: none
  # For clients outside the cluster.
  external:
    # On, the broker has a second door, with a Service of its own.
    enabled: false
    # The container's port.
    port: 9094
    # What they are told to connect to: host or host:port. {node_ip}, {pod_name}, {pod_ip} and {ordinal} are filled in.
    # Needed, except with a NodePort Service, where it is {node_ip} and the node port unless set.
    advertised: ""
    # As for the internal listener.
    protocol: ""
    clientAuth: none
    service:
      # LoadBalancer, NodePort or ClusterIP.
      type: LoadBalancer
      # The port of the Service.
      port: 9094
      # A port of the nodes; the cluster chooses one unless set.
      nodePort: null
      # For the cloud's controller, usually.
      annotations: {}
      # Which controller makes the load balancer, where there are several.
      loadBalancerClass: ""
      # Networks that may come in, as CIDRs; all unless set.
      loadBalancerSourceRanges: []
      # Cluster or Local; the cluster's default unless set.
      externalTrafficPolicy: ""

admin:
  # /metrics, /livez, /readyz and /v1/…
  port: 9644

# The web page that shows records, groups and transactions. Other Pods must sign in if the broker is secured.
console:
  # Off, the broker has no console, and there is no Service for it.
  enabled: true
  # The container's port. If other values use 9645, there is no console until this names another one.
  port: 9645
  # true or false. Unless set, it only reads if it has the Service and the broker is not secured.
  readOnly: null
  # Host names that browsers may use for it, such as that of an Ingress; without scheme and port. localhost, IP addresses
  # and the names of its Service are always allowed.
  hosts: []
  service:
    # On, other Pods reach it at the Service …-console. Off, it listens on the Pod's loopback, for `kubectl port-forward`.
    enabled: false
    # The port of the Service.
    port: 9645
    # Of the Service.
    annotations: {}

service:
  # The client Service.
  # The Service's port, at which clients of this cluster bootstrap.
  port: 9092
  # Of the client Service.
  annotations: {}

# More environment variables, as in a Pod: lists of {name, value} and of {configMapRef} or {secretRef}.
extraEnv: []
extraEnvFrom: []
# Put after `serve`.
extraArgs: []
# More volumes and where the broker finds them.
extraVolumes: []
extraVolumeMounts: []
# More containers beside the broker, and before it.
extraContainers: []
extraInitContainers: []
# Whole objects; templates in them are filled in.
extraObjects: []

## Security ----------------------------------------------------------------------------------------------------------

# Mechanisms, OAuth, mapping rules and limits are in `config`. No password or key is ever a value.
security:
  tls:
    # A Secret with tls.crt and tls.key. A renewed certificate is used without a restart.
    existingSecret: ""
    # Or a Certificate of cert-manager, for the Services and advertised addresses that have TLS.
    certManager:
      # Such as {name: company-ca, kind: ClusterIssuer}.
      issuerRef: {}
      # More host names and IP addresses.
      extraHosts: []
    # The key of that Secret with the CA that clients trust; "" for a public CA.
    caKey: ca.crt
    # A Secret whose ca.crt has signed the certificates of clients; needed for a listener's clientAuth.
    clientCaSecret: ""
    # HTTPS on the admin port, which probes and monitors then use, and for the console.
    admin: false
    console: false
  users:
    # A Secret whose keys are user names and whose values are passwords. It is read at each start.
    existingSecret: ""
  acl:
    # On, a client may do only what a rule allows.
    enabled: false
    # Principals that may do everything, such as User:admin.
    superUsers: []
    # Rules that are put in place at each start, such as: allow shop Read,Write topic orders-*
    rules: []
  adminToken:
    # A Secret with a bearer token for the admin port, and its key. It is read at each start.
    existingSecret: ""
    key: token

## Where data is kept ------------------------------------------------------------------------------------------------

persistence:
  # Off, data goes with the Pod.
  enabled: true
  # Of the claim. It may be raised where the storage class allows it.
  size: 10Gi
  # The cluster's default unless set; "-" for none.
  storageClass: ""
  # One node writes.
  accessModes: [ReadWriteOnce]
  # Of the claim.
  annotations: {}
  # A claim that exists, instead of one made here.
  existingClaim: ""
  # What becomes of the claim when the StatefulSet is deleted or scaled down: Retain or Delete.
  whenDeleted: Retain
  whenScaled: Retain

## How it is run -----------------------------------------------------------------------------------------------------

# What the broker may use. It keeps within the limit, from 64Mi on; what it leaves is the page cache, which readers at the
# tail live on. docs/sizing.md says what each size can do.
resources:
  requests:
    cpu: 100m
    memory: 128Mi
  limits:
    memory: 1Gi

# Startup is over when the recovery is, for which it has 600 seconds: nothing listens before that, so the other two wait.
# Startup and liveness ask for nothing but an answer: a broker that is not ready, because a partition is damaged for
# instance, still serves the others and must not be killed for it.
probes:
  startup: {periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 600}
  readiness: {periodSeconds: 2, timeoutSeconds: 3, failureThreshold: 2}
  liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}

# SIGTERM finishes what is under way and flushes, which takes a second or so; no preStop hook is needed.
terminationGracePeriodSeconds: 60
# How long a Pod is ready before it counts, and how many former revisions are kept for a rollback.
minReadySeconds: 0
revisionHistoryLimit: 10
# RollingUpdate replaces the Pod when something changes, OnDelete waits for you.
updateStrategy:
  type: RollingUpdate

# What an eviction may take away at once: with one Pod it lets a node be drained, with a pause.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Fits the Pod security standard "restricted".
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# The broker asks nothing of Kubernetes: no token is mounted.
serviceAccount:
  create: true
  # The chart's full name unless set.
  name: ""
  annotations: {}

# Of the Pod; commonLabels are on every object.
podLabels: {}
podAnnotations: {}
commonLabels: {}
# Where the Pod may run. There is one, so nothing is to be spread.
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
# Which Pods give way to it.
priorityClassName: ""
# Merged over the Pod's spec, for whatever has no value of its own, such as hostUsers: false. Lists are replaced.
podSpec: {}

networkPolicy:
  # On, only these may come in. The Pod of `helm test` always may.
  enabled: false
  # Who may use the listener for this cluster; a list of NetworkPolicy peers. Empty: Pods of the same namespace with
  # the label that NOTES name.
  clients: []
  # Who may use the listener for outside; empty: everybody.
  externalClients: []
  # Who may use the admin port: Prometheus, usually. Empty: the same namespace.
  admin: []
  # Who may use the console, if it has a Service. Empty: Pods of the same namespace with the label of clients.
  console: []
  # Where the broker may go; DNS always. It needs nothing else but the collector of traces, if there is one.
  egress: []

## How it is watched -------------------------------------------------------------------------------------------------

metrics:
  # Of the two, one is enough.
  serviceMonitor:
    enabled: false
    # Where the object is made; the release's namespace unless set.
    namespace: ""
    # Often what the Prometheus operator selects by, such as release: kube-prometheus-stack.
    labels: {}
    annotations: {}
    # How often Prometheus asks, and how long it waits.
    interval: 15s
    scrapeTimeout: 10s
    # As the operator has them, before and after the scrape.
    relabelings: []
    metricRelabelings: []
  # The same, by the Pod instead of the admin Service.
  podMonitor:
    enabled: false
    namespace: ""
    labels: {}
    annotations: {}
    interval: 15s
    scrapeTimeout: 10s
    relabelings: []
    metricRelabelings: []
  # The project's alerts.
  prometheusRule:
    enabled: false
    # Where the object is made, and what Prometheus selects it by.
    namespace: ""
    labels: {}
    annotations: {}
    # Alerts left out, by name: those you do not want, or replace with a threshold of your own in extraGroups.
    excludeRules: []
    # Labels added to each alert.
    ruleLabels: {}
    # Put before the paths in alerts: where docs/runbooks is to be read, and where Grafana is.
    runbookBase: ""
    dashboardBase: ""
    # Groups of your own, as in a rules file.
    extraGroups: []
  # Grafana dashboards, one ConfigMap each, for the sidecar of the Grafana chart.
  dashboards:
    # On, they are there for every Grafana that looks for the label.
    enabled: false
    namespace: ""
    # What the sidecar looks for, and the folder it puts them in.
    labels:
      grafana_dashboard: "1"
    annotations:
      grafana_folder: oncelog
    # The same for the Grafana operator: an object of kind GrafanaDashboard each.
    grafanaDashboard:
      enabled: false
      namespace: ""
      labels: {}
      # Which Grafana takes them.
      instanceSelector:
        matchLabels:
          dashboards: grafana
      # Whether that Grafana may be in another namespace.
      allowCrossNamespaceImport: true
      folder: oncelog

# `helm test` commits a transaction, aborts another and reads back what must be there, from a Pod of its own.
test:
  enabled: true
  timeoutSeconds: 60
  # Asks the external listener as well. Its advertised address must then be reachable from within the cluster.
  external: false
  # Its user, a key of security.users.existingSecret; the first super user unless set.
  user: ""
  # A Secret with tls.crt and tls.key, for a listener that asks for a client certificate.
  clientCertSecret: ""
