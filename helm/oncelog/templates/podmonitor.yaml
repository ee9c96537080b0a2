{{- with .Values.metrics.podMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "oncelog.fullname" $ }}
  namespace: {{ default $.Release.Namespace .namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if include "oncelog.cluster" $ | fromYaml }}
  # The alerts tell two clusters in one namespace apart by this label.
  podTargetLabels: [app.kubernetes.io/instance]
  {{- end }}
  namespaceSelector:
    matchNames: [{{ $.Release.Namespace }}]
  selector:
    matchLabels:
      {{- include "oncelog.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      path: /metrics
      {{- include "oncelog.scrapeAccess" $ | nindent 6 }}
      interval: {{ .interval }}
      scrapeTimeout: {{ .scrapeTimeout }}
      relabelings:
        # The job is "oncelog" in alerts and dashboards, whatever the release and the chart are called.
        - {action: replace, targetLabel: job, replacement: oncelog}
      {{- with .relabelings }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .metricRelabelings }}
      metricRelabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}
