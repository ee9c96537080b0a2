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
# relay.yaml
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-relay
  namespace: shop
---
apiVersion: v1
data:
  haproxy.cfg: "global\n    fd-hard-limit 50000\n    nbthread 2\n    hard-stop-after 2s\n\n# A Service keeps its address,\
    \ so an outage of DNS must not take it away.\nresolvers cluster\n    parse-resolv-conf\n    hold nx 1d\n    hold other\
    \ 1d\n    hold refused 1d\n    hold timeout 1d\n    timeout resolve 5s\n\ndefaults\n    mode tcp\n    retries 30\n   \
    \ option redispatch 1\n    timeout connect 300ms\n    timeout client 1d\n    timeout server 1d\n    option abortonclose\n\
    \    default-server resolvers cluster init-addr libc,none\n\nfrontend health\n    mode http\n    bind \"${POD_IP}:8404\"\
    \n    monitor-uri /\n\nbackend probes\n    option httpchk GET /livez?listening\n    server broker-0 orders-oncelog-0-proxy.shop.svc.cluster.local:9644\
    \ check inter 1s fastinter 100ms downinter 100ms fall 3 rise 1\n    server broker-1 orders-oncelog-1-proxy.shop.svc.cluster.local:9644\
    \ check inter 1s fastinter 100ms downinter 100ms fall 3 rise 1\n    server broker-2 orders-oncelog-2-proxy.shop.svc.cluster.local:9644\
    \ check inter 1s fastinter 100ms downinter 100ms fall 3 rise 1\n\n# It falls sooner and rises later than the other probe,\
    \ so a Pod that takes PROXY headers gets no connection without one.\nbackend ready\n    option httpchk GET /readyz\n \
    \   server broker-0 orders-oncelog-0-direct.shop.svc.cluster.local:9644 check inter 1s fall 1 rise 2\n    server broker-1\
    \ orders-oncelog-1-direct.shop.svc.cluster.local:9644 check inter 1s fall 1 rise 2\n    server broker-2 orders-oncelog-2-direct.shop.svc.cluster.local:9644\
    \ check inter 1s fall 1 rise 2\n\nfrontend bootstrap\n    bind \"${POD_IP}:9092\"\n    tcp-request connection reject if\
    \ { nbsrv(broker-0) eq 0 }\n    use_backend broker-0 if { srv_is_up(ready/broker-0) }\n    use_backend broker-1 if { srv_is_up(ready/broker-1)\
    \ }\n    use_backend broker-2 if { srv_is_up(ready/broker-2) }\n    default_backend broker-0\n\n# The first server that\
    \ is up gets the connection. Those named direct serve until a Pod from before the relay is replaced.\nlisten broker-0\n\
    \    bind \"${POD_IP}:10000\"\n    tcp-request connection reject if { nbsrv(broker-0) eq 0 }\n    server proxy-0 orders-oncelog-0-proxy.shop.svc.cluster.local:9647\
    \ send-proxy-v2 track probes/broker-0 on-marked-down shutdown-sessions on-marked-up shutdown-backup-sessions\n    server\
    \ direct-0 orders-oncelog-0-direct.shop.svc.cluster.local:9092 track ready/broker-0 backup\n    server proxy-1 orders-oncelog-1-proxy.shop.svc.cluster.local:9647\
    \ send-proxy-v2 track probes/broker-1 on-marked-down shutdown-sessions backup\n    server direct-1 orders-oncelog-1-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-1 backup\n    server proxy-2 orders-oncelog-2-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-2 on-marked-down shutdown-sessions backup\n    server direct-2 orders-oncelog-2-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-2 backup\n\n# The first server that is up gets the connection. Those named direct serve until a Pod\
    \ from before the relay is replaced.\nlisten broker-1\n    bind \"${POD_IP}:10001\"\n    tcp-request connection reject\
    \ if { nbsrv(broker-1) eq 0 }\n    server proxy-1 orders-oncelog-1-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-1 on-marked-down shutdown-sessions on-marked-up shutdown-backup-sessions\n    server direct-1 orders-oncelog-1-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-1 backup\n    server proxy-2 orders-oncelog-2-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-2 on-marked-down shutdown-sessions backup\n    server direct-2 orders-oncelog-2-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-2 backup\n    server proxy-0 orders-oncelog-0-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-0 on-marked-down shutdown-sessions backup\n    server direct-0 orders-oncelog-0-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-0 backup\n\n# The first server that is up gets the connection. Those named direct serve until a Pod\
    \ from before the relay is replaced.\nlisten broker-2\n    bind \"${POD_IP}:10002\"\n    tcp-request connection reject\
    \ if { nbsrv(broker-2) eq 0 }\n    server proxy-2 orders-oncelog-2-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-2 on-marked-down shutdown-sessions on-marked-up shutdown-backup-sessions\n    server direct-2 orders-oncelog-2-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-2 backup\n    server proxy-0 orders-oncelog-0-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-0 on-marked-down shutdown-sessions backup\n    server direct-0 orders-oncelog-0-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-0 backup\n    server proxy-1 orders-oncelog-1-proxy.shop.svc.cluster.local:9647 send-proxy-v2 track\
    \ probes/broker-1 on-marked-down shutdown-sessions backup\n    server direct-1 orders-oncelog-1-direct.shop.svc.cluster.local:9092\
    \ track ready/broker-1 backup\n\n# The first Pod's Service leads here, and services.yaml says why it has this port.\n\
    listen tunnel\n    bind \"${POD_IP}:9646\"\n    server own orders-oncelog-0-direct.shop.svc.cluster.local:9646\n"
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-relay
  namespace: shop
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  labels:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-relay
  namespace: shop
spec:
  selector:
    matchLabels:
      app.kubernetes.io/component: relay
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  template:
    metadata:
      annotations:
        checksum/config: 444d90ae0dd57d9ed6afb4db10f87ef86a7b88d4253e933127faf758501a4a24
      labels:
        app.kubernetes.io/component: relay
        app.kubernetes.io/instance: orders
        app.kubernetes.io/name: oncelog
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - haproxy
        - -W
        - -db
        - -f
        - /etc/relay/haproxy.cfg
        env:
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        image: docker.io/library/haproxy:3.2
        imagePullPolicy: IfNotPresent
        lifecycle:
          preStop:
            sleep:
              seconds: 3
        livenessProbe:
          httpGet:
            path: /
            port: health
          timeoutSeconds: 5
        name: haproxy
        ports:
        - containerPort: 9092
          name: kafka
        - containerPort: 10000
          name: broker-0
        - containerPort: 10001
          name: broker-1
        - containerPort: 10002
          name: broker-2
        - containerPort: 9646
          name: tunnel
        - containerPort: 8404
          name: health
        readinessProbe:
          httpGet:
            path: /
            port: health
          initialDelaySeconds: 2
          periodSeconds: 1
          timeoutSeconds: 3
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /etc/relay
          name: config
          readOnly: true
      enableServiceLinks: false
      nodeSelector:
        kubernetes.io/os: linux
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: orders-oncelog-relay
      terminationGracePeriodSeconds: 10
      tolerations:
      - operator: Exists
      volumes:
      - configMap:
          name: orders-oncelog-relay
        name: config
  updateStrategy:
    rollingUpdate:
      maxSurge: 25%
      maxUnavailable: 0
    type: RollingUpdate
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
  name: orders-oncelog-0-direct
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: 9644
  - name: kafka
    port: 9092
    targetPort: 9092
  - name: proxy
    port: 9647
    targetPort: 9647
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
  name: orders-oncelog-0-proxy
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: 9644
  - name: kafka
    port: 9092
    targetPort: 9092
  - name: proxy
    port: 9647
    targetPort: 9647
  - name: tunnel
    port: 9646
    targetPort: 9646
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    oncelog.proxy-port: '9647'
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
  name: orders-oncelog-1-direct
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: 9644
  - name: kafka
    port: 9092
    targetPort: 9092
  - name: proxy
    port: 9647
    targetPort: 9647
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
  name: orders-oncelog-1-proxy
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: 9644
  - name: kafka
    port: 9092
    targetPort: 9092
  - name: proxy
    port: 9647
    targetPort: 9647
  - name: tunnel
    port: 9646
    targetPort: 9646
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    oncelog.proxy-port: '9647'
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
  name: orders-oncelog-2-direct
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: 9644
  - name: kafka
    port: 9092
    targetPort: 9092
  - name: proxy
    port: 9647
    targetPort: 9647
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
  labels:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-2-proxy
  namespace: shop
spec:
  ports:
  - name: admin
    port: 9644
    targetPort: 9644
  - name: kafka
    port: 9092
    targetPort: 9092
  - name: proxy
    port: 9647
    targetPort: 9647
  - name: tunnel
    port: 9646
    targetPort: 9646
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: broker
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
    oncelog.proxy-port: '9647'
    statefulset.kubernetes.io/pod-name: orders-oncelog-2
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: oncelog
    app.kubernetes.io/version: VERSION
    helm.sh/chart: oncelog-VERSION
  name: orders-oncelog-relay
  namespace: shop
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - ports:
    - port: 9644
      protocol: TCP
    - port: 9092
      protocol: TCP
    - port: 9647
      protocol: TCP
    - port: 9646
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: broker
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: oncelog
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
    - port: 9092
      protocol: TCP
    - port: 10000
      protocol: TCP
    - port: 10001
      protocol: TCP
    - port: 10002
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
      app.kubernetes.io/component: relay
      app.kubernetes.io/instance: orders
      app.kubernetes.io/name: oncelog
  policyTypes:
  - Ingress
  - Egress
---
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
  name: orders-oncelog-relayed
  namespace: shop
spec:
  egress:
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: relay
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: oncelog
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: relay
          app.kubernetes.io/instance: orders
          app.kubernetes.io/name: oncelog
    ports:
    - port: 9644
      protocol: TCP
    - port: 9092
      protocol: TCP
    - port: 9647
      protocol: TCP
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
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  trafficDistribution: PreferSameNode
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
    targetPort: broker-0
  - name: tunnel
    port: 9646
    targetPort: tunnel
  selector:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  trafficDistribution: PreferSameNode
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
    targetPort: broker-1
  selector:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  trafficDistribution: PreferSameNode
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
    targetPort: broker-2
  selector:
    app.kubernetes.io/component: relay
    app.kubernetes.io/instance: orders
    app.kubernetes.io/name: oncelog
  trafficDistribution: PreferSameNode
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
        oncelog.proxy-port: '9647'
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
        - name: ONCELOG_LISTENERS__INTERNAL__PROXY_BIND
          value: 0.0.0.0:9647
        - name: ONCELOG_LISTENERS__INTERNAL__PROXY_SOURCES
          value: 10.0.0.0/8,100.64.0.0/10,172.16.0.0/12,192.168.0.0/16,fc00::/7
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
        - containerPort: 9647
          name: kafka-proxy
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
