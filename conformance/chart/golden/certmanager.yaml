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
  - orders-oncelog-external
  - orders-oncelog-external.shop
  - orders-oncelog-external.shop.svc
  - orders-oncelog-external.shop.svc.cluster.local
  - orders-oncelog-admin
  - orders-oncelog-admin.shop
  - orders-oncelog-admin.shop.svc
  - orders-oncelog-admin.shop.svc.cluster.local
  - orders-oncelog-console
  - orders-oncelog-console.shop
  - orders-oncelog-console.shop.svc
  - orders-oncelog-console.shop.svc.cluster.local
  - orders-oncelog-0.orders-oncelog-headless.shop.svc.cluster.local
  - kafka.example.com
  ipAddresses:
  - 192.0.2.7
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
        name: broker-metrics
    interval: 15s
    path: /metrics
    port: admin
    relabelings:
    - action: replace
      replacement: oncelog
      targetLabel: job
    scheme: https
    scrapeTimeout: 10s
    tlsConfig:
      ca:
        secret:
          key: ca.crt
          name: orders-oncelog-tls
      serverName: orders-oncelog-admin.shop.svc.cluster.local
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
  ports:
  - name: kafka-external
    port: 9094
    targetPort: kafka-external
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  type: LoadBalancer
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
  name: orders-oncelog-console
  namespace: shop
spec:
  ports:
  - name: console
    port: 9645
    targetPort: console
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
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
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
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
          value: '{pod_name}.orders-oncelog-headless.shop.svc.cluster.local:9092'
        - name: ONCELOG_LISTENERS__EXTERNAL__BIND
          value: 0.0.0.0:9094
        - name: ONCELOG_LISTENERS__EXTERNAL__ADVERTISED
          value: kafka.example.com:9094
        - name: ONCELOG_ADMIN__BIND
          value: 0.0.0.0:9644
        - name: ONCELOG_CONSOLE__BIND
          value: 0.0.0.0:9645
        - name: ONCELOG_CONSOLE__READ_ONLY
          value: 'false'
        - name: ONCELOG_CONSOLE__HOSTS
          value: orders-oncelog-console,orders-oncelog-console.shop,orders-oncelog-console.shop.svc,orders-oncelog-console.shop.svc.cluster.local
        - name: ONCELOG_ADMIN__METRICS_TOKEN_FILE
          value: /run/oncelog/metrics/token
        - name: ONCELOG_ADMIN__TLS
          value: 'true'
        - name: ONCELOG_CONSOLE__TLS
          value: 'true'
        - name: ONCELOG_LISTENERS__EXTERNAL__PROTOCOL
          value: SSL
        - name: ONCELOG_LISTENERS__EXTERNAL__TLS__CLIENT_AUTH
          value: required
        - name: ONCELOG_LISTENERS__INTERNAL__PROTOCOL
          value: SASL_SSL
        - name: ONCELOG_TLS__CERT_FILE
          value: /run/oncelog/tls/tls.crt
        - name: ONCELOG_TLS__CLIENT_CA_FILE
          value: /run/oncelog/client-ca/ca.crt
        - name: ONCELOG_TLS__KEY_FILE
          value: /run/oncelog/tls/tls.key
        - name: ONCELOG_USERS_FILE
          value: /run/oncelog/passwords
        image: oncelog:VERSION
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: admin
            scheme: HTTPS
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
        - containerPort: 9645
          name: console
        readinessProbe:
          failureThreshold: 2
          httpGet:
            path: /readyz
            port: admin
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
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
            scheme: HTTPS
          periodSeconds: 1
          timeoutSeconds: 3
        volumeMounts:
        - mountPath: /var/lib/oncelog
          name: data
        - mountPath: /tmp
          name: tmp
        - mountPath: /run/oncelog/client-ca
          name: oncelog-client-ca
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
      volumes:
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
      - name: oncelog-client-ca
        secret:
          items:
          - key: ca.crt
            path: ca.crt
          secretName: clients-ca
      - name: oncelog-metrics
        secret:
          items:
          - key: token
            path: token
          secretName: broker-metrics
      - name: oncelog-passwords
        secret:
          secretName: broker-users
      - name: oncelog-tls
        secret:
          secretName: orders-oncelog-tls
  updateStrategy:
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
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
---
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
  name: orders-oncelog-test-external
  namespace: shop
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - doctor
    - --bootstrap
    - orders-oncelog-external.shop.svc.cluster.local:9094
    - --transaction
    - --timeout-s
    - '60'
    - --ca-file=/run/oncelog/ca.crt
    - --cert-file=/run/oncelog/tls.crt
    - --key-file=/run/oncelog/tls.key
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
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          name: test-client
# NOTES.txt
# oncelog VERSION: one broker, without replication. Its data is as safe as its volume.
#
# The image oncelog:VERSION is not in a public registry. Load it into your nodes, or set image.registry.
#
# Clients in this cluster bootstrap at
#
#   orders-oncelog.shop.svc.cluster.local:9092
#
# and the broker advertises orders-oncelog-0.orders-oncelog-headless.shop.svc.cluster.local:9092.
#
# Clients outside bootstrap at the LoadBalancer Service orders-oncelog-external, port 9094,
# and the broker advertises kafka.example.com:9094, which must route to that Service.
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
#   bootstrap.servers=kafka.example.com:9094
#   security.protocol=SSL
#   ssl.truststore.type=PEM
#   ssl.truststore.location=ca.crt
#   # The client's key (PKCS#8) and certificate in one file.
#   ssl.keystore.type=PEM
#   ssl.keystore.location=client.pem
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
# - The console, which shows records after sign-in and can change and delete: every Pod of this cluster.
# - Clients outside: anyone who reaches the LoadBalancer. They must authenticate.
#
# Test the advertised address and a transaction from another Pod:
#
#   helm test orders --namespace shop --logs
#
# The console is at https://localhost:9645 while this command runs:
#
#   kubectl --namespace shop port-forward pod/orders-oncelog-0 9645
#
# Other Pods reach the console at https://orders-oncelog-console.shop.svc.cluster.local:9645.
#
# Metrics and health:
#
#   kubectl --namespace shop port-forward service/orders-oncelog-admin 9644
#
# Get the bearer token for /metrics, which can do nothing else:
#
#   kubectl --namespace shop get secret broker-metrics -o jsonpath='{.data.token}' | base64 -d
#
# The PersistentVolumeClaim data-orders-oncelog-0 stays when the release is uninstalled, and a release of the same name reuses it.
