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
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog
  namespace: shop
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - ports:
    - port: 9646
      protocol: TCP
    - port: 9092
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: oncelog
  - ports:
    - port: 5432
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          cnpg.io/cluster: orders-db
  - ports:
    - port: 443
      protocol: TCP
  ingress:
  - from:
    - podSelector:
        matchLabels:
          orders-oncelog-client: 'true'
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: oncelog
    ports:
    - port: kafka
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          orders-oncelog-client: 'true'
    ports:
    - port: admin
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: oncelog
    ports:
    - port: 9646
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
# servicemonitor.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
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
  endpoints:
  - interval: 15s
    path: /metrics
    port: admin
    relabelings:
    - action: replace
      replacement: oncelog
      targetLabel: job
    scheme: http
    scrapeTimeout: 10s
  namespaceSelector:
    matchNames:
    - shop
  selector:
    matchLabels:
      app.kubernetes.io/component: broker
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
      oncelog.service: admin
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
          value: 127.0.0.1:9094
        - name: ONCELOG_ADMIN__BIND
          value: 0.0.0.0:9644
        - name: ONCELOG_CONSOLE__BIND
          value: ''
        - name: ONCELOG_CLUSTER__ADVERTISED
          value: '{pod_ip}:9646'
        - name: ONCELOG_CLUSTER__BIND
          value: 0.0.0.0:9646
        - name: ONCELOG_CLUSTER__BUCKET
          value: s3://example-oncelog/orders
        - name: ONCELOG_CLUSTER__BUCKET_CREDENTIALS
          value: keys
        - name: ONCELOG_CLUSTER__BUCKET_REGION
          value: eu-west-1
        - name: ONCELOG_CLUSTER__CACHE_BYTES
          value: '4294967296'
        - name: ONCELOG_CLUSTER__DATABASE_CA_FILE
          value: /run/oncelog/database-ca/ca.crt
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
            ephemeral-storage: 9Gi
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
        - mountPath: /run/oncelog/database-ca
          name: oncelog-database-ca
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
          - key: uri
            path: url
          secretName: orders-db-app
      - name: oncelog-database-ca
        secret:
          items:
          - key: ca.crt
            path: ca.crt
          secretName: orders-db-ca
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
  enableServiceLinks: false
  restartPolicy: Never
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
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
# Who can reach the broker: there is no authentication, so anyone who reaches a port may read, write and delete.
# - Clients in this cluster: Pods of this namespace with the label orders-oncelog-client: "true".
# - Port 9644, metrics and the administration of transactions: Pods of this namespace with that label.
#   WARNING: Prometheus cannot scrape the broker until it has that label, or networkPolicy.admin lists it.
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
# The database and the bucket keep the data when the release is uninstalled, and a release with the same values reuses the data.
# The Service orders-oncelog-0 stays too, because clients need it after a return to one replica.
