{{- with .Values.metrics.dashboards.grafanaDashboard }}
{{- if .enabled }}
{{- $own := . }}
{{- range $path, $_ := $.Files.Glob "files/dashboards/*.json" }}
---
apiVersion: grafana.integreatly.org/v1beta1
kind: GrafanaDashboard
metadata:
  name: {{ include "oncelog.fullname" $ }}-{{ base $path | trimSuffix ".json" }}
  namespace: {{ default $.Release.Namespace $own.namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
    {{- with $own.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  instanceSelector:
    {{- toYaml $own.instanceSelector | nindent 4 }}
  allowCrossNamespaceImport: {{ $own.allowCrossNamespaceImport }}
  {{- with $own.folder }}
  folder: {{ . | quote }}
  {{- end }}
  json: |-
    {{- include "oncelog.dashboard" (dict "root" $ "path" $path) | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
