{{- $collector := include "oncelog.collectorPort" . | atoi }}
{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $cluster := include "oncelog.cluster" $ | fromYaml }}
{{- /* A policy applies to the port of the collector's Pod. Behind a Service with another port, that is usually 4318. */}}
{{- $reachesCollector := not $collector }}
{{- range concat (.egress | default list) ($cluster.egress | default list) }}
  {{- range .ports | default (list dict) }}
    {{- /* A port that is absent or has a name counts as 0, and may be any port. */}}
    {{- $first := int .port }}
    {{- $last := int (.endPort | default .port) | default 65535 }}
    {{- $admits := or (and (le $first $collector) (le $collector $last)) (and (le $first 4318) (le 4318 $last)) }}
    {{- $reachesCollector = or $reachesCollector (and $admits (eq (.protocol | default "TCP") "TCP")) }}
  {{- end }}
{{- end }}
{{- if not $reachesCollector }}
  {{- fail (printf "the NetworkPolicy would cut the broker off from config.tracing.endpoint: allow port %d in networkPolicy.egress" $collector) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "oncelog.fullname" $ }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "oncelog.selector" $ | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: kafka, protocol: TCP}
      from:
        - podSelector:
            matchLabels:
              {{ include "oncelog.clientLabel" $ }}: "true"
        {{- if $cluster.tunnelPort }}
        - podSelector:
            matchLabels:
              {{- include "oncelog.selector" $ | nindent 14 }}
        {{- end }}
        {{- with .clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if $.Values.listeners.external.enabled }}
    - ports:
        - {port: kafka-external, protocol: TCP}
      {{- with .externalClients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- end }}
    - ports:
        - {port: admin, protocol: TCP}
      from:
        - podSelector:
            matchLabels:
              {{ include "oncelog.clientLabel" $ }}: "true"
        {{- with .admin }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- if (include "oncelog.console" $ | fromYaml).service.enabled }}
    - ports:
        - {port: console, protocol: TCP}
      from:
        {{- if .console }}
        {{- toYaml .console | nindent 8 }}
        {{- else }}
        - podSelector:
            matchLabels:
              {{ include "oncelog.clientLabel" $ }}: "true"
        {{- end }}
    {{- end }}
    {{- with $cluster.tunnelPort }}
    {{- /* By number, because the first Pod has no name for this port when replicas rise from one. */}}
    - ports:
        - {port: {{ . }}, protocol: TCP}
      from:
        - podSelector:
            matchLabels:
              {{- include "oncelog.selector" $ | nindent 14 }}
    {{- end }}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    {{- with $cluster.tunnelPort }}
    {{- /* Commands in a Pod, such as `oncelog topic list`, are clients of the leader. */}}
    - ports:
        - {port: {{ . }}, protocol: TCP}
        - {port: {{ $.Values.listeners.internal.port }}, protocol: TCP}
      to:
        - podSelector:
            matchLabels:
              {{- include "oncelog.selector" $ | nindent 14 }}
    {{- end }}
    {{- with $cluster.egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with .egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
