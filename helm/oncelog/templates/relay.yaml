{{- with $relay := include "oncelog.relay" . | fromYaml }}
{{- $name := printf "%s-relay" (include "oncelog.fullname" $) }}
{{- $metadata := include "oncelog.commandMetadata" (dict "root" $ "name" $name "component" "relay") }}
{{- $config := include "oncelog.relayConfig" $ }}
{{- $brokers := dict "podSelector" (dict "matchLabels" (include "oncelog.selector" $ | fromYaml)) }}
{{- $ports := dict "kafka" $.Values.listeners.internal.port "proxy" .port "admin" $.Values.admin.port "tunnel" (include "oncelog.tunnelPort" $) }}
{{- if $.Values.serviceAccount.create }}
# The brokers' account may stand for a cloud role that opens the bucket and the database.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- $metadata | nindent 2 }}
data:
  haproxy.cfg: |
    {{- $config | trim | nindent 4 }}
---
# It shares the fate of the clients on its node, and closes their connections to a broker that has fallen silent.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- $metadata | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- toYaml .selector | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}
  template:
    metadata:
      labels:
        {{- toYaml .selector | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum $config }}
    spec:
      serviceAccountName: {{ ternary $name "default" $.Values.serviceAccount.create }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 10
      securityContext:
        {{- toYaml (omit $.Values.podSecurityContext "fsGroup" "fsGroupChangePolicy") | nindent 8 }}
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # A client may run on any node.
      nodeSelector: {kubernetes.io/os: linux}
      tolerations: [{operator: Exists}]
      containers:
        - name: haproxy
          image: {{ .image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command: [haproxy, -W, -db, -f, /etc/relay/haproxy.cfg]
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          ports:
            - {name: kafka, containerPort: 9092}
            {{- range .ordinals }}
            - {name: broker-{{ . }}, containerPort: {{ add 10000 . }}}
            {{- end }}
            - {name: tunnel, containerPort: 9646}
            - {name: health, containerPort: 8404}
          readinessProbe:
            httpGet: {path: /, port: health}
            # Until its first probes have failed, the relay takes every broker to be up.
            initialDelaySeconds: 2
            periodSeconds: 1
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /, port: health}
            timeoutSeconds: 5
          lifecycle:
            # New connections come here until the node has learned that this Pod ends.
            preStop: {sleep: {seconds: 3}}
          resources:
            {{- toYaml .resources | nindent 12 }}
          securityContext:
            {{- toYaml $.Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/relay, readOnly: true}
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
{{- range .ordinals }}
{{- $pod := printf "%s-%v" (include "oncelog.fullname" $) . }}
{{- range $way := list "direct" "proxy" }}
---
# The relay's way to one broker{{ if eq $way "proxy" }}, once its Pod takes PROXY headers{{ end }}.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-{{ $way }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "oncelog.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
    {{- if eq $way "proxy" }}
    oncelog.proxy-port: {{ quote $relay.port }}
    {{- end }}
  ports:
    {{- range $name, $port := $ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $port }}}
    {{- end }}
{{- end }}
{{- end }}
{{- if $.Values.networkPolicy.enabled }}
---
# The relay admits whom the brokers admit, and reaches nothing but them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- $metadata | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml .selector | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: 9092, protocol: TCP}
        {{- range .ordinals }}
        - {port: {{ add 10000 . }}, protocol: TCP}
        {{- end }}
      from:
        - podSelector:
            matchLabels:
              {{ include "oncelog.clientLabel" $ }}: "true"
        {{- toYaml (prepend ($.Values.networkPolicy.clients | default list) $brokers) | nindent 8 }}
    - ports:
        - {port: 9646, protocol: TCP}
      from: [{{ toJson $brokers }}]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    - ports:
        {{- range $ports }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      to: [{{ toJson $brokers }}]
---
# This adds to the brokers' own policy, which opens the port for PROXY headers to nobody.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}ed
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
spec:
  {{- toYaml $brokers | nindent 2 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        {{- range $ports }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
      from: [{podSelector: {matchLabels: {{ toJson .selector }}}}]
  egress:
    - to: [{podSelector: {matchLabels: {{ toJson .selector }}}}]
{{- end }}
{{- end }}
