# extraobjects.yaml
apiVersion: v1
data:
  bootstrap: payments-log.shop.svc.cluster.example:9192
kind: ConfigMap
metadata:
  name: payments-log-more
# networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log
  namespace: shop
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - ports:
    - port: 4318
      protocol: TCP
  ingress:
  - from:
    - podSelector:
        matchLabels:
          payments-log-client: 'true'
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: payments
    ports:
    - port: kafka
      protocol: TCP
  - from:
    - ipBlock:
        cidr: 10.0.0.0/8
    ports:
    - port: kafka-external
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          payments-log-client: 'true'
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: admin
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          payments-log-client: 'true'
    ports:
    - port: console
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  policyTypes:
  - Ingress
  - Egress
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
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log
  namespace: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  unhealthyPodEvictionPolicy: AlwaysAllow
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
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log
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
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log-headless
  namespace: shop
spec:
  clusterIP: None
  ports:
  - name: kafka
    port: 19092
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
  annotations:
    example.com/owner: payments
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log
  namespace: shop
spec:
  ports:
  - name: kafka
    port: 9192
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
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
    oncelog.service: admin
  name: payments-log-admin
  namespace: shop
spec:
  ports:
  - name: admin
    port: 8080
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
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log-external
  namespace: shop
spec:
  ports:
  - name: kafka-external
    port: 443
    targetPort: kafka-external
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  type: ClusterIP
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    example.com/owner: payments
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log-console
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
    example.com/team: payments
    helm.sh/chart: oncelog-VERSION
  name: payments-log
  namespace: shop
spec:
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Delete
    whenScaled: Retain
  podManagementPolicy: Parallel
  replicas: 1
  revisionHistoryLimit: 10
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  serviceName: payments-log-headless
  template:
    metadata:
      annotations:
        example.com/note: 'yes'
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
        example.com/tier: data
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: oncelog
              topologyKey: kubernetes.io/hostname
            weight: 1
      automountServiceAccountToken: false
      containers:
      - args:
        - serve
        - --set
        - log.level=debug
        env:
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
          value: 0.0.0.0:19092
        - name: ONCELOG_LISTENERS__INTERNAL__ADVERTISED
          value: log.payments.example.com:19092
        - name: ONCELOG_LISTENERS__EXTERNAL__BIND
          value: 0.0.0.0:19094
        - name: ONCELOG_LISTENERS__EXTERNAL__ADVERTISED
          value: broker-{ordinal}.example.com:443
        - name: ONCELOG_ADMIN__BIND
          value: 0.0.0.0:8080
        - name: ONCELOG_CONSOLE__BIND
          value: 0.0.0.0:8081
        - name: ONCELOG_CONSOLE__READ_ONLY
          value: 'true'
        - name: ONCELOG_CONSOLE__HOSTS
          value: payments-log-console,payments-log-console.shop,payments-log-console.shop.svc,payments-log-console.shop.svc.cluster.example
        - name: ONCELOG_DURABILITY
          value: strict
        - name: ONCELOG_NET__MAX_CONNECTIONS
          value: '500'
        - name: ONCELOG_STORAGE__JOURNAL_BYTES
          value: '134217728'
        - name: ONCELOG_TRACING__ENDPOINT
          value: http://collector.observability:4318
        - name: ONCELOG_TRACING__SAMPLE_RATIO
          value: '0.25'
        - name: ONCELOG_TRANSACTIONS__MAX_TIMEOUT_MS
          value: '60000'
        - name: OTEL_RESOURCE_ATTRIBUTES
          value: deployment.environment.name=test
        envFrom:
        - configMapRef:
            name: more-settings
        image: registry.example.com/team/oncelog@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
        - containerPort: 19092
          name: kafka
        - containerPort: 19094
          name: kafka-external
        - containerPort: 8080
          name: admin
        - containerPort: 8081
          name: console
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
        - mountPath: /more
          name: more
      - image: registry.example.com/beside:1
        name: beside
      enableServiceLinks: false
      hostUsers: false
      imagePullSecrets:
      - name: registry
      initContainers:
      - image: registry.example.com/before:1
        name: before
      nodeSelector:
        kubernetes.io/arch: amd64
      priorityClassName: high
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: payments-log
      terminationGracePeriodSeconds: 60
      tolerations:
      - key: data
        operator: Exists
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
      - emptyDir: {}
        name: more
  updateStrategy:
    type: RollingUpdate
  volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata:
      annotations:
        example.com/backup: daily
      labels:
        app.kubernetes.io/component: broker
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
      name: data
    spec:
      accessModes:
      - ReadWriteOncePod
      resources:
        requests:
          storage: 1Ti
      storageClassName: ''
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
    payments-log-client: 'true'
  name: payments-log-test
  namespace: shop
spec:
  automountServiceAccountToken: false
  containers:
  - args:
    - doctor
    - --bootstrap
    - payments-log.shop.svc.cluster.example:9192
    - --transaction
    - --timeout-s
    - '60'
    image: registry.example.com/team/oncelog@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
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
  enableServiceLinks: false
  imagePullSecrets:
  - name: registry
  nodeSelector:
    kubernetes.io/arch: amd64
  restartPolicy: Never
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  tolerations:
  - key: data
    operator: Exists
# NOTES.txt
# oncelog VERSION: one broker, without replication. Its data is as safe as its volume.
#
# Clients in this cluster bootstrap at
#
#   payments-log.shop.svc.cluster.example:9192
#
# and the broker advertises log.payments.example.com:19092.
#
# Clients outside bootstrap at the ClusterIP Service payments-log-external, port 443,
# and the broker advertises broker-{ordinal}.example.com:443, which must route to that Service.
#
# Who can reach the broker: there is no authentication, so anyone who reaches a port may read, write and delete.
# - Clients in this cluster: Pods of this namespace with the label payments-log-client: "true", and networkPolicy.clients.
# - Port 8080, metrics and the administration of transactions: Pods of this namespace with that label, and networkPolicy.admin.
# - The console, which shows every record: Pods of this namespace with the label payments-log-client: "true".
# - Clients outside: networkPolicy.externalClients.
#
# Test the advertised address and a transaction from another Pod:
#
#   helm test orders --namespace shop --logs
#
# The console (read only) is at http://localhost:8081 while this command runs:
#
#   kubectl --namespace shop port-forward pod/payments-log-0 8081
#
# Other Pods reach the console at http://payments-log-console.shop.svc.cluster.example:9645.
#
# Metrics and health:
#
#   kubectl --namespace shop port-forward service/payments-log-admin 8080
