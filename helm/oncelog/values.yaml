# All values with their defaults. values.schema.json rejects unknown names.

## Image and names ---------------------------------------------------------------------------------------------------

image:
  # Your registry, such as registry.example.com/team. It applies to oncelog's own image. A published chart names its own.
  registry: ""
  repository: oncelog
  # Defaults to the chart's appVersion.
  tag: ""
  # A sha256:… digest, which overrides the tag.
  digest: ""
  # Always, IfNotPresent or Never.
  pullPolicy: IfNotPresent
# Registry credentials, as a list of {name: …}.
imagePullSecrets: []

# Replaces the chart name in object names.
nameOverride: ""
# Replaces both the release name and the chart name in object names.
fullnameOverride: ""
# The cluster's DNS domain, used in the advertised address.
clusterDomain: cluster.local

# The number of brokers, or 0 to stop them. Several brokers need cluster.enabled: one broker then leads, and the others
# are ready for a failover. Change the number with Helm, which also creates each new Pod's Services and adds the Pod to
# the certificate.
replicas: 1

## Broker configuration ----------------------------------------------------------------------------------------------

# Broker settings, named as in oncelog.toml. `oncelog config` lists them all. They become environment variables, so a
# change restarts the Pod. Addresses, certificates, users, ACLs, the database and the bucket have their own values
# below.
#
# config:
#   durability: strict
#   topics:
#     default_partitions: 3
#     retention_ms: 30d
#   create_topics:
#     - {name: orders, partitions: 6, configs: {retention.ms: -1}}
#     # The history of transactions, for 30 days whatever its size.
#     - {name: __transactions, configs: {retention.ms: "2592000000", retention.bytes: -1}}
#   group_configs:
#     - {name: billing, configs: {audit.rule.default: --match key --inputs orders --results payments}}
config: {}

listeners:
  # For clients in this cluster, which bootstrap at the client Service.
  internal:
    # The container's port.
    port: 9092
    # The address that a single replica advertises. With several replicas, each Pod advertises its own Service.
    #   pod:     the Pod's DNS name, which stays reachable while the broker is not ready.
    #   service: the client Service, which keeps its IP address across restarts but routes only to a ready broker.
    advertise: pod
    # Overrides the advertised address, for example kafka.example.com or kafka.example.com:9092. With several replicas
    # it must contain {ordinal}, {pod_name} or {pod_ip}.
    advertised: ""
    # PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL. By default the listener uses TLS if a certificate is configured, and
    # SASL if users or config.sasl.oauth.jwks are configured.
    protocol: ""
    # Client certificates: none, requested or required.
    clientAuth: none
  # For clients outside the cluster.
  external:
    # Exposes a second listener through its own Service.
    enabled: false
    # The container's port.
    port: 9094
    # The advertised address, as host or host:port. {node_ip}, {pod_name}, {pod_ip} and {ordinal} are substituted.
    # Required, except with a NodePort Service, where it defaults to {node_ip} and nodePort. With perPod it is only
    # the bootstrap name for the certificate, and optional.
    advertised: ""
    # As for the internal listener.
    protocol: ""
    clientAuth: none
    # Allows a LoadBalancer or NodePort that has neither authentication, nor source ranges, nor networkPolicy.externalClients.
    openToAll: false
    service:
      # LoadBalancer, NodePort or ClusterIP.
      type: LoadBalancer
      port: 9094
      # Kubernetes assigns a node port unless you set one.
      nodePort: null
      annotations: {}
      # Selects the load balancer controller if the cluster has several.
      loadBalancerClass: ""
      # The CIDRs that may connect. An empty list allows all, which needs authentication or openToAll.
      loadBalancerSourceRanges: []
      # Cluster or Local; the cluster's default unless set.
      externalTrafficPolicy: ""
    # Several replicas need an address each. Every Pod then gets a Service …-external-ORDINAL like the one above, which
    # stays for bootstrapping. {ordinal} and {pod_name} are substituted in these values.
    perPod:
      # Such as kafka-{ordinal}.example.com:9094 or kafka.example.com:1909{ordinal}. Required, except with a NodePort
      # Service, where it defaults to {node_ip} and nodePort.
      advertised: ""
      # Such as "3010{ordinal}". Required with a NodePort Service.
      nodePort: ""
      # Each Pod's Service gets these annotations, and inherits service.annotations except for external-dns's host name.
      # The value "" removes an inherited annotation.
      annotations: {}

admin:
  # /metrics, /livez, /readyz and /v1/…
  port: 9644

# The web page that shows records, groups and transactions. Its users must sign in if the broker is secured.
console:
  enabled: true
  # The container's port. If another value uses 9645, the console is disabled until you change this port.
  port: 9645
  # true or false. By default the console is read-only if it has a Service and the broker is not secured.
  readOnly: null
  # Additional allowed host names, such as that of an Ingress, without scheme or port. localhost, IP addresses and the
  # Service's names are always allowed.
  hosts: []
  service:
    # Creates the Service …-console. Without it the console listens only on loopback, for `kubectl port-forward`.
    enabled: false
    port: 9645
    annotations: {}

service:
  # The port of the client Service, where clients in this cluster bootstrap.
  port: 9092
  annotations: {}

# More environment variables, as in a Pod: lists of {name, value} and of {configMapRef} or {secretRef}.
extraEnv: []
extraEnvFrom: []
# Arguments appended to `oncelog serve`.
extraArgs: []
# Additional volumes, and their mounts in the broker's container.
extraVolumes: []
extraVolumeMounts: []
# Sidecar and init containers.
extraContainers: []
extraInitContainers: []
# Additional Kubernetes objects, rendered as templates.
extraObjects: []

## Security ----------------------------------------------------------------------------------------------------------

# SASL mechanisms, OAuth, mapping rules and limits go in `config`. Passwords and keys always come from Secrets.
security:
  tls:
    # A Secret with tls.crt and tls.key. A renewed certificate is used without a restart.
    existingSecret: ""
    # Alternatively, a cert-manager Certificate for the Services and advertised addresses that use TLS.
    certManager:
      # Such as {name: company-ca, kind: ClusterIssuer}.
      issuerRef: {}
      # More host names and IP addresses.
      extraHosts: []
    # The key in the TLS Secret that holds the CA certificate. Use "" for a public CA.
    caKey: ca.crt
    # A Secret whose ca.crt verifies client certificates. A listener's clientAuth requires it.
    clientCaSecret: ""
    # Enables HTTPS on the admin port (including probes and monitors) and on the console.
    admin: false
    console: false
  users:
    # A Secret whose keys are user names and whose values are passwords. It is read at startup.
    existingSecret: ""
  acl:
    # If true, a client may do only what a rule allows. Off by default, but with superUsers you must write true or false.
    enabled: null
    # Principals that may do everything, such as User:admin.
    superUsers: []
    # Rules applied at startup, such as: allow shop Read,Write topic orders-*
    rules: []
  adminToken:
    # The Secret and key that hold a bearer token for the admin port. The token is read at startup.
    existingSecret: ""
    key: token
  metricsToken:
    # The Secret and key that hold the bearer token with which Prometheus scrapes a secured broker. It has at least 16
    # characters, can only read /metrics, and is read at startup. By default the chart generates the Secret …-metrics.
    # Name your own with Argo CD or `helm template`, which would generate another token each time.
    existingSecret: ""
    key: token

## Storage -----------------------------------------------------------------------------------------------------------

# A single node's volume. It is not used with cluster.enabled.
persistence:
  # If false, the data is deleted with the Pod.
  enabled: true
  # The size of the PersistentVolumeClaim. README.md explains how to increase it later.
  size: 10Gi
  # The cluster's default unless set; "-" for none.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  annotations: {}
  # Uses an existing PersistentVolumeClaim instead of creating one.
  existingClaim: ""
  # What happens to the PersistentVolumeClaim when the StatefulSet is deleted or scaled down: Retain or Delete.
  whenDeleted: Retain
  whenScaled: Retain

# Cluster mode keeps the data in your PostgreSQL and your S3 bucket, and Pods have no PersistentVolumeClaims. The chart
# does not install the database or the bucket. A changed Secret needs no restart. Other settings go in config.cluster,
# such as the leader's lease, how long checkpoints are kept, and the options that a bucket policy requires.
cluster:
  enabled: false
  # With several replicas: the container's port on which followers forward requests to the leader.
  port: 9646
  database:
    # The Secret and key that hold the URL, such as postgres://USER:PASSWORD@HOST/DATABASE?sslmode=verify-full.
    existingSecret: ""
    key: url
    # The Secret and key that hold the password or an IAM token, if the URL has none.
    passwordSecret: ""
    passwordKey: password
    # The Secret and key that hold the CA of the database's certificate. A public CA needs no Secret.
    caSecret: ""
    caKey: ca.crt
    # standby: the broker warns while the database has no synchronous standby.
    # storage: the database's storage is replicated. none: for trials.
    replication: standby
  bucket:
    # s3://NAME/PREFIX, or file:///DIRECTORY on a volume in extraVolumeMounts. Each cluster needs its own prefix.
    url: ""
    # The address of an S3 service other than Amazon's, and the region, by default us-east-1.
    endpoint: ""
    region: ""
    # keys:         from existingSecret.
    # web-identity: the service account's token is exchanged for the keys of a role.
    # instance:     from the node's metadata service, or from the agent of EKS Pod Identity.
    credentials: keys
    # A Secret, and its keys that hold the access key's id and secret.
    existingSecret: ""
    accessKeyIdKey: AWS_ACCESS_KEY_ID
    secretAccessKeyKey: AWS_SECRET_ACCESS_KEY
    # The role for web-identity, for which the chart mounts a token with this audience. On EKS, the annotation
    # eks.amazonaws.com/role-arn on the service account works instead.
    roleArn: ""
    audience: sts.amazonaws.com
    # The Secret and key that hold the CA of the endpoint's certificate. A public CA needs no Secret.
    caSecret: ""
    caKey: ca.crt
  # A CronJob checks the age of the bucket's replica in a second region. The chart does not replicate anything.
  replica:
    # s3://NAME/PREFIX. Without it, there is no check.
    url: ""
    # These three values default to the values in cluster.bucket. The Secret has the same key names as the bucket's
    # Secret, and its credentials need only the permissions to read and list.
    endpoint: ""
    region: ""
    existingSecret: ""
    schedule: "*/5 * * * *"
    # A check fails if the replica's newest complete checkpoint is older than this.
    maxAge: 15m
  # A consumer reads from a broker whose rack equals its client.rack. A broker's rack is `rack` if that is set, and
  # otherwise the value of the Pod label `rackLabel`. Kubernetes 1.35 and later copy the zone label from the node.
  # The label is ignored if config or extraEnv sets a rack. The default label is also ignored if you use extraEnvFrom,
  # because those variables might set a rack.
  rack: ""
  rackLabel: topology.kubernetes.io/zone
  # The cache's size, in Mi or Gi. The emptyDir's limit is twice this plus 1Gi, and each Pod requests that much
  # ephemeral-storage unless `resources` has a request or a limit for it.
  cacheSize: 4Gi
  # With networkPolicy.enabled: egress rules for the database, the bucket and the service that hands out its keys.
  egress: []

# HAProxy on every node, between the clients in this cluster and the brokers. If the leader's machine falls silent, they
# go on after seconds instead of minutes. It needs cluster.enabled and Kubernetes 1.34. See README.md.
relay:
  enabled: false
  # HAProxy 2.6 or later. image.registry does not apply to it.
  image: docker.io/library/haproxy:3.2
  # The brokers' port on which the relay names each client with the PROXY protocol.
  port: 9647
  # The Pods' networks, from which the brokers take that port's connections. The default is all private networks.
  sources: []
  # Allows ACLs without networkPolicy.enabled, although any Pod that reaches that port can claim any address.
  openToAll: false
  resources:
    requests:
      cpu: 100m
      memory: 64Mi
    limits:
      memory: 512Mi
  # With a high priority, the relay also gets a place on a full node.
  priorityClassName: ""

# Renders a Job that runs `oncelog cluster ARGS` with the brokers' settings and Secrets. Use it with `helm template`, as
# the README shows, and never in a release.
job:
  # For example [restore, --at, "2026-03-01T12:00:00Z"], [leave], [adopt, /claim] or [export, /claim/march].
  args: []
  # A PersistentVolumeClaim that is mounted at /claim.
  claim: ""

## Pod ---------------------------------------------------------------------------------------------------------------

# The broker stays within a memory limit of 64Mi or more. Memory that it does not use is page cache, which serves
# consumers of recent records. See docs/guide/deploying.md.
resources:
  requests:
    cpu: 100m
    memory: 128Mi
  limits:
    memory: 1Gi

# No port is open during recovery, so the startup probe allows 600 seconds. The startup and liveness probes only check
# that the broker responds. A broker with a damaged partition is not ready, but it still serves the other partitions and
# must not be restarted. In cluster mode the broker also responds while it waits for its database or its bucket.
probes:
  startup: {periodSeconds: 1, timeoutSeconds: 3, failureThreshold: 600}
  readiness: {periodSeconds: 2, timeoutSeconds: 3, failureThreshold: 2}
  liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}

# On SIGTERM the broker finishes running requests and flushes, in about a second. It needs no preStop hook.
terminationGracePeriodSeconds: 60
minReadySeconds: 0
revisionHistoryLimit: 10
# RollingUpdate replaces one Pod after another after a change. OnDelete waits until you delete them.
updateStrategy:
  type: RollingUpdate

# maxUnavailable: 1 lets nodes be drained one broker at a time. With a single replica, that costs a short outage.
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# These defaults meet the "restricted" Pod Security Standard. On OpenShift, add ci/openshift-values.yaml.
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

# The broker does not use the Kubernetes API, so no token is mounted.
serviceAccount:
  create: true
  # The chart's full name unless set.
  name: ""
  annotations: {}

# commonLabels are added to every object.
podLabels: {}
podAnnotations: {}
commonLabels: {}
# Pod scheduling. Several replicas prefer different nodes unless affinity has a podAntiAffinity, and different zones
# unless you set topologySpreadConstraints.
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
# Merged into the Pod spec, for fields without a value of their own, such as hostUsers: false. Lists are replaced.
podSpec: {}

networkPolicy:
  # Allows only the traffic listed below. Each list of sources holds NetworkPolicy peers. The `helm test` Pod is always
  # allowed.
  enabled: false
  # Sources for the internal listener, in addition to Pods of this namespace that have the client label shown in the
  # release notes.
  clients: []
  # Sources for the external listener. An empty list allows all.
  externalClients: []
  # Sources for the admin port, usually Prometheus, in addition to Pods of this namespace that have the client label.
  admin: []
  # Sources for the console's Service. An empty list allows Pods of this namespace that have the client label.
  console: []
  # Egress rules, for example for a trace collector or a JWKS URL. DNS is always allowed.
  egress: []

## Monitoring --------------------------------------------------------------------------------------------------------

metrics:
  # Enable either serviceMonitor or podMonitor.
  serviceMonitor:
    enabled: false
    # Defaults to the release's namespace.
    namespace: ""
    # The labels that your Prometheus operator selects by, such as release: kube-prometheus-stack.
    labels: {}
    annotations: {}
    interval: 15s
    scrapeTimeout: 10s
    # Relabeling rules applied before and after the scrape.
    relabelings: []
    metricRelabelings: []
  # Like serviceMonitor, but selects the Pods instead of the admin Service.
  podMonitor:
    enabled: false
    namespace: ""
    labels: {}
    annotations: {}
    interval: 15s
    scrapeTimeout: 10s
    relabelings: []
    metricRelabelings: []
  # The alerts in files/alerts.
  prometheusRule:
    enabled: false
    # As for serviceMonitor.
    namespace: ""
    labels: {}
    annotations: {}
    # Names of alerts to omit, for example to redefine them in extraGroups.
    excludeRules: []
    # Labels added to each alert.
    ruleLabels: {}
    # URL prefixes for the links in alerts: your copy of this repository, and your Grafana.
    runbookBase: ""
    dashboardBase: ""
    # Groups of your own, as in a rules file.
    extraGroups: []
  # Grafana dashboards, one ConfigMap each, for the sidecar of the Grafana chart.
  dashboards:
    enabled: false
    namespace: ""
    # The label that the sidecar selects by, and the Grafana folder. The folder needs
    # sidecar.dashboards.folderAnnotation: grafana_folder and provider.foldersFromFilesStructure in Grafana's chart.
    labels:
      grafana_dashboard: "1"
    annotations:
      grafana_folder: oncelog
    # Where a browser reaches the console, for the links in dashboards and alerts. Dashboards default to
    # http://localhost:9645.
    consoleUrl: ""
    # One GrafanaDashboard object per dashboard, for the Grafana operator.
    grafanaDashboard:
      enabled: false
      namespace: ""
      labels: {}
      # Selects the Grafana instances.
      instanceSelector:
        matchLabels:
          dashboards: grafana
      # Whether that Grafana may be in another namespace.
      allowCrossNamespaceImport: true
      folder: oncelog

# `helm test` commits one transaction, aborts another and verifies the result from a separate Pod.
test:
  enabled: true
  timeoutSeconds: 60
  # Also tests the external listener. Its advertised address must then be reachable from within the cluster.
  external: false
  # The test's user, a key of security.users.existingSecret. Defaults to the first super user.
  user: ""
  # A Secret with tls.crt and tls.key, for a listener that asks for a client certificate.
  clientCertSecret: ""
