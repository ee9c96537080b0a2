# certificate.yaml
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
spec:
  dnsNames:
  - orders-oncelog
  - orders-oncelog.shop
  - orders-oncelog.shop.svc
  - orders-oncelog.shop.svc.cluster.local
  - orders-oncelog-0.shop.svc.cluster.local
  - orders-oncelog-1.shop.svc.cluster.local
  - orders-oncelog-2.shop.svc.cluster.local
  - orders-oncelog-0.orders-oncelog-headless.shop.svc.cluster.local
  - orders-oncelog-1.orders-oncelog-headless.shop.svc.cluster.local
  - orders-oncelog-2.orders-oncelog-headless.shop.svc.cluster.local
  - kafka-0.example.com
  - kafka-1.example.com
  - kafka-2.example.com
  - kafka.example.com
  ipAddresses: []
  issuerRef:
    kind: ClusterIssuer
    name: company-ca
  privateKey:
    algorithm: ECDSA
    encoding: PKCS8
    rotationPolicy: Always
    size: 256
  secretName: orders-oncelog-tls
  subject:
    organizations:
    - oncelog
  usages:
  - digital signature
  - server auth
# metrics-token.yaml
apiVersion: v1
data:
- token
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-metrics
  namespace: shop
# poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  unhealthyPodEvictionPolicy: AlwaysAllow
# podmonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
spec:
  namespaceSelector:
    matchNames:
    - shop
  podMetricsEndpoints:
  - authorization:
      credentials:
        key: token
        name: orders-oncelog-metrics
    interval: 15s
    path: /metrics
    port: admin
    relabelings:
    - action: replace
      replacement: oncelog
      targetLabel: job
    scheme: http
    scrapeTimeout: 10s
  podTargetLabels:
  - app.kubernetes.io/instance
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
# serviceaccount.yaml
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
# services.yaml
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-headless
  namespace: shop
spec:
  clusterIP: None
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
spec:
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
    oncelog.service: admin
  name: orders-oncelog-admin
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: admin
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-0
  namespace: shop
spec:
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  - name: tunnel
    port: 9646
    targetPort: 9646
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    statefulset.kubernetes.io/pod-name: orders-oncelog-0
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-1
  namespace: shop
spec:
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  - name: tunnel
    port: 9646
    targetPort: 9646
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    statefulset.kubernetes.io/pod-name: orders-oncelog-1
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-2
  namespace: shop
spec:
  ports:
  - name: kafka
    port: 9092
    targetPort: kafka
  - name: tunnel
    port: 9646
    targetPort: 9646
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    statefulset.kubernetes.io/pod-name: orders-oncelog-2
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    external-dns.alpha.kubernetes.io/hostname: kafka.example.com
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-external
  namespace: shop
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: kafka-external
    port: 9094
    targetPort: kafka-external
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    external-dns.alpha.kubernetes.io/hostname: kafka-0.example.com
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-external-0
  namespace: shop
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: kafka-external
    port: 9094
    targetPort: kafka-external
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    statefulset.kubernetes.io/pod-name: orders-oncelog-0
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    external-dns.alpha.kubernetes.io/hostname: kafka-1.example.com
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-external-1
  namespace: shop
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: kafka-external
    port: 9094
    targetPort: kafka-external
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    statefulset.kubernetes.io/pod-name: orders-oncelog-1
  type: LoadBalancer
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    external-dns.alpha.kubernetes.io/hostname: kafka-2.example.com
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-external-2
  namespace: shop
spec:
  loadBalancerSourceRanges:
  - 10.0.0.0/8
  ports:
  - name: kafka-external
    port: 9094
    targetPort: kafka-external
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    statefulset.kubernetes.io/pod-name: orders-oncelog-2
  type: LoadBalancer
# statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
spec:
  minReadySeconds: 0
  podManagementPolicy: Parallel
  replicas: 3
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  serviceName: orders-oncelog-headless
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/component: broker
                  app.kubernetes.io/instance: orders
                  app.kubernetes.io/name: oncelog
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: POD_IPS
          valueFrom:
            fieldRef:
              fieldPath: status.podIPs
        - name: NODE_IP
          valueFrom:
            fieldRef:
              fieldPath: status.hostIP
        - name: ONCELOG_DATA_DIR
          value: /var/lib/oncelog
        - name: ONCELOG_LISTENERS__INTERNAL__BIND
          value: 0.0.0.0:9092
        - name: ONCELOG_LISTENERS__INTERNAL__ADVERTISED
          value: '{pod_name}.shop.svc.cluster.local:9092'
        - name: ONCELOG_LISTENERS__EXTERNAL__BIND
          value: 0.0.0.0:9094
        - name: ONCELOG_LISTENERS__EXTERNAL__ADVERTISED
          value: kafka-{ordinal}.example.com:9094
        - name: ONCELOG_ADMIN__BIND
          value: 0.0.0.0:9644
        - name: ONCELOG_CONSOLE__BIND
          value: ''
        - name: ONCELOG_ADMIN__METRICS_TOKEN_FILE
          value: /run/oncelog/metrics/token
        - name: ONCELOG_LISTENERS__EXTERNAL__PROTOCOL
          value: SASL_SSL
        - name: ONCELOG_LISTENERS__INTERNAL__PROTOCOL
          value: SASL_SSL
        - name: ONCELOG_TLS__CERT_FILE
          value: /run/oncelog/tls/tls.crt
        - name: ONCELOG_TLS__KEY_FILE
          value: /run/oncelog/tls/tls.key
        - name: ONCELOG_USERS_FILE
          value: /run/oncelog/passwords
        - name: ONCELOG_CLUSTER__ADVERTISED
          value: '{pod_ip}:9646'
        - name: ONCELOG_CLUSTER__BIND
          value: 0.0.0.0:9646
        - name: ONCELOG_CLUSTER__BUCKET
          value: s3://example-oncelog/orders
        - name: ONCELOG_CLUSTER__BUCKET_CREDENTIALS
          value: keys
        - name: ONCELOG_CLUSTER__CACHE_BYTES
          value: '4294967296'
        - name: ONCELOG_CLUSTER__DATABASE_FILE
          value: /run/oncelog/database/url
        - name: ONCELOG_CLUSTER__DATABASE_REPLICATION
          value: standby
        - name: ONCELOG_CLUSTER__NODE_ID
          value: ordinal
        - name: ONCELOG_CLUSTER__RACK
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['topology.kubernetes.io/zone']
        - name: AWS_ACCESS_KEY_ID_FILE
          value: /run/oncelog/bucket-keys/id
        - name: AWS_SECRET_ACCESS_KEY_FILE
          value: /run/oncelog/bucket-keys/secret
        image: oncelog:VERSION
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: admin
          periodSeconds: 10
          timeoutSeconds: 5
        name: oncelog
        ports:
        - containerPort: 9092
          name: kafka
        - containerPort: 9094
          name: kafka-external
        - containerPort: 9644
          name: admin
        - containerPort: 9646
          name: tunnel
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: admin
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            ephemeral-storage: 9216Mi
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 600
          httpGet:
            path: /livez
            port: admin
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /var/lib/oncelog
          name: data
        - mountPath: /tmp
          name: tmp
        - mountPath: /run/oncelog/bucket-keys
          name: oncelog-bucket-keys
          readOnly: true
        - mountPath: /run/oncelog/database
          name: oncelog-database
          readOnly: true
        - mountPath: /run/oncelog/metrics
          name: oncelog-metrics
          readOnly: true
        - mountPath: /run/oncelog/passwords
          name: oncelog-passwords
          readOnly: true
        - mountPath: /run/oncelog/tls
          name: oncelog-tls
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-oncelog
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: broker
            app.kubernetes.io/instance: orders
            app.kubernetes.io/name: oncelog
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
      - emptyDir:
          sizeLimit: 9216Mi
        name: data
      - name: oncelog-bucket-keys
        secret:
          items:
          - key: AWS_ACCESS_KEY_ID
            path: id
          - key: AWS_SECRET_ACCESS_KEY
            path: secret
          secretName: orders-bucket
      - name: oncelog-database
        secret:
          items:
          - key: url
            path: url
          secretName: orders-db
      - name: oncelog-metrics
        secret:
          items:
          - key: token
            path: token
          secretName: orders-oncelog-metrics
      - name: oncelog-passwords
        secret:
          secretName: broker-users
      - name: oncelog-tls
        secret:
          secretName: orders-oncelog-tls
  updateStrategy:
    type: RollingUpdate
# tests/transaction.yaml
apiVersion: v1
kind: Pod
metadata:
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
  labels:
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    orders-oncelog-client: 'true'
  name: orders-oncelog-test
  namespace: shop
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - doctor
    - --bootstrap
    - orders-oncelog.shop.svc.cluster.local:9092
    - --transaction
    - --timeout-s
    - '60'
    - --ca-file=/run/oncelog/ca.crt
    - --user=shop
    - --mechanism=SCRAM-SHA-512
    - --password-file=/run/oncelog/password
    image: oncelog:VERSION
    imagePullPolicy: IfNotPresent
    name: doctor
    resources:
      limits:
        memory: 256Mi
      requests:
        cpu: 10m
        memory: 32Mi
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
    volumeMounts:
    - mountPath: /run/oncelog
      name: credentials
      readOnly: true
  enableServiceLinks: false
  restartPolicy: Never
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  volumes:
  - name: credentials
    projected:
      sources:
      - secret:
          items:
          - key: ca.crt
            path: ca.crt
          name: orders-oncelog-tls
      - secret:
          items:
          - key: shop
            path: password
          name: broker-users
# NOTES.txt
# oncelog VERSION: 3 brokers, of which one leads. Their data is as safe as their database and the bucket s3://example-oncelog/orders.
# Each Pod's disk is only a cache.
#
# A Pod is not ready until it can use the database and the bucket. If it stays unready, this command says why:
#
#   kubectl --namespace shop exec orders-oncelog-0 -- /oncelog cluster doctor
#
# This command shows the leader and its followers:
#
#   kubectl --namespace shop exec orders-oncelog-0 -- /oncelog cluster status
#
# The image oncelog:VERSION is not in a public registry. Load it into your nodes, or set image.registry.
#
# Clients in this cluster bootstrap at
#
#   orders-oncelog.shop.svc.cluster.local:9092
#
# and the brokers advertise
#
#   orders-oncelog-0.shop.svc.cluster.local:9092
#   orders-oncelog-1.shop.svc.cluster.local:9092
#   orders-oncelog-2.shop.svc.cluster.local:9092
#
# Clients outside bootstrap at the LoadBalancer Service orders-oncelog-external, port 9094,
# and each broker advertises an address that must route to its own Service:
#
#   kafka-0.example.com:9094 to orders-oncelog-external-0
#   kafka-1.example.com:9094 to orders-oncelog-external-1
#   kafka-2.example.com:9094 to orders-oncelog-external-2
#
# Properties of a client in this cluster:
#
#   bootstrap.servers=orders-oncelog.shop.svc.cluster.local:9092
#   security.protocol=SASL_SSL
#   ssl.truststore.type=PEM
#   ssl.truststore.location=ca.crt
#   sasl.mechanism=SCRAM-SHA-512
#   sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="USER" password="PASSWORD";
#
# Properties of a client outside:
#
#   bootstrap.servers=kafka-0.example.com:9094,kafka-1.example.com:9094,kafka-2.example.com:9094
#   security.protocol=SASL_SSL
#   ssl.truststore.type=PEM
#   ssl.truststore.location=ca.crt
#   sasl.mechanism=SCRAM-SHA-512
#   sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="USER" password="PASSWORD";
#
# Get ca.crt:
#
#   kubectl --namespace shop get secret orders-oncelog-tls -o jsonpath='{.data.ca\.crt}' | base64 -d >ca.crt
#
# Get the password of USER:
#
#   kubectl --namespace shop get secret broker-users -o jsonpath='{.data.USER}' | base64 -d
#
# ACLs are off, so every client that can connect may read, write and delete.
# The admin port and the console need a credential, also through `kubectl port-forward`. Commands under `kubectl exec` find their own.
#
# Who can reach the broker:
# - Every Pod of this cluster, also at port 9644, where transactions are administered. networkPolicy.enabled restricts this.
# - Clients outside: 10.0.0.0/8.
#
# Test the advertised address and a transaction from another Pod:
#
#   helm test orders --namespace shop --logs
#
# The console is at http://localhost:9645 while this command runs:
#
#   kubectl --namespace shop port-forward pod/orders-oncelog-0 9645
#
# Metrics and health:
#
#   kubectl --namespace shop port-forward service/orders-oncelog-admin 9644
#
# Get the bearer token for /metrics, which can do nothing else:
#
#   kubectl --namespace shop get secret orders-oncelog-metrics -o jsonpath='{.data.token}' | base64 -d
#
# The database and the bucket keep the data when the release is uninstalled, and a release with the same values reuses the data.
# The Service orders-oncelog-0 stays too, because clients need it after a return to one replica.
