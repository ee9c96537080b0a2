{{- with .Values.metrics.dashboards }}
{{- if .enabled }}
{{- $own := . }}
{{- range $path, $_ := $.Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "oncelog.fullname" $ }}-dashboard-{{ base $path | trimSuffix ".json" }}
  namespace: {{ default $.Release.Namespace $own.namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
    {{- with $own.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with $own.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  # By default, the sidecar writes the dashboards of all charts into one directory.
  oncelog-{{ base $path }}: |-
    {{- include "oncelog.dashboard" (dict "root" $ "path" $path) | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
