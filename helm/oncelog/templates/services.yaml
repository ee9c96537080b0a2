{{- $relay := include "oncelog.relay" . | fromYaml }}
{{- $tunnelPort := (include "oncelog.cluster" . | fromYaml).tunnelPort }}
# Gives each Pod a stable DNS name that also resolves while the broker is not ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oncelog.headless" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncelog.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "oncelog.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: {{ .Values.listeners.internal.port }}, targetPort: kafka}
---
# The bootstrap address for Kafka clients in this cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oncelog.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncelog.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if $relay }}
  {{- include "oncelog.toRelay" $relay | nindent 2 }}
  {{- else }}
  {{- if not (include "oncelog.several" .) }}
  # A broker with one damaged partition is not ready, but serves all others.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "oncelog.selector" . | nindent 4 }}
  {{- end }}
  ports:
    - {name: kafka, port: {{ .Values.service.port }}, targetPort: kafka}
---
# Metrics and health.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oncelog.fullname" . }}-admin
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncelog.labels" . | nindent 4 }}
    oncelog.service: admin
spec:
  # Metrics matter most when the broker is not ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "oncelog.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: {{ .Values.admin.port }}, targetPort: admin}
{{- if or $tunnelPort $relay }}
{{- range $ordinal := until (max 1 .Values.replicas | int) }}
{{- $pod := printf "%s-%d" (include "oncelog.fullname" $) $ordinal }}
---
# One broker's address. The leader must be reachable also while it is not ready, as with one damaged partition.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
  {{- if eq $ordinal 0 }}
  annotations:
    # After a return to one replica, this is the only way to it for running clients that do not bootstrap again.
    helm.sh/resource-policy: keep
  {{- end }}
spec:
  {{- if $relay }}
  {{- include "oncelog.toRelay" $relay | nindent 2 }}
  {{- else }}
  publishNotReadyAddresses: true
  selector:
    {{- include "oncelog.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  {{- end }}
  ports:
    - {name: kafka, port: {{ $.Values.service.port }}, targetPort: {{ if $relay }}broker-{{ $ordinal }}{{ else }}kafka{{ end }}}
    {{- /*
    When replicas rise from one, the first Pod leads until the others are ready. It has told them its host name, which is
    this Service's, and it has no name for the port.
    */}}
    {{- if not $relay }}
    - {name: tunnel, port: {{ $tunnelPort }}, targetPort: {{ $tunnelPort }}}
    {{- else if and $tunnelPort (eq $ordinal 0) }}
    - {name: tunnel, port: {{ $tunnelPort }}, targetPort: tunnel}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.listeners.external }}
{{- if .enabled }}
{{- $service := .service }}
{{- $ranges := and (eq $service.type "LoadBalancer") $service.loadBalancerSourceRanges }}
{{- $peers := and $.Values.networkPolicy.enabled $.Values.networkPolicy.externalClients }}
{{- $anonymous := (include "oncelog.security" $ | fromYaml).listeners.external.anonymous }}
{{- if and $anonymous (ne $service.type "ClusterIP") (not (or $ranges $peers .openToAll)) }}
  {{- fail (printf "anyone who reaches the external listener's %s could use the broker without a credential: make its clients authenticate, set %snetworkPolicy.externalClients, or set listeners.external.openToAll if that is meant" $service.type (ternary "listeners.external.service.loadBalancerSourceRanges or " "" (eq $service.type "LoadBalancer"))) }}
{{- end }}
{{- $bootstrap := dict "name" (printf "%s-external" (include "oncelog.fullname" $)) "annotations" $service.annotations "nodePort" $service.nodePort }}
{{- range prepend ((include "oncelog.perPod" $ | fromYaml).services | default list) $bootstrap }}
---
# {{ if .pod }}One broker's{{ else }}The bootstrap{{ end }} address for clients outside the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with $service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- if or .pod (not (include "oncelog.several" $)) }}
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "oncelog.selector" $ | nindent 4 }}
    {{- with .pod }}
    statefulset.kubernetes.io/pod-name: {{ . }}
    {{- end }}
  ports:
    - name: kafka-external
      port: {{ $service.port }}
      targetPort: kafka-external
      {{- with .nodePort }}
      nodePort: {{ . }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- with (include "oncelog.console" . | fromYaml).service }}
{{- if .enabled }}
---
# The console.
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  # The console shows why a broker is not ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "oncelog.selector" $ | nindent 4 }}
  ports:
    - {name: console, port: {{ .port }}, targetPort: console}
{{- end }}
{{- end }}
