{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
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
  groups:
    {{- $excluded := .excludeRules }}
    {{- $labels := .ruleLabels }}
    {{- $bases := dict "runbook_url" .runbookBase "dashboard" .dashboardBase "console" $.Values.metrics.dashboards.consoleUrl }}
    {{- /* A pending Pod is no target, and another release must not hide that. Only our monitors are known to set these labels. */}}
    {{- $noBroker := `absent(up{job="oncelog"})` }}
    {{- $noOwnBroker := printf `label_replace(%s, "namespace", %q, "", "")` $noBroker $.Release.Namespace }}
    {{- $isRelabeled := or $.Values.metrics.serviceMonitor.relabelings $.Values.metrics.podMonitor.relabelings }}
    {{- if and (or $.Values.metrics.serviceMonitor.enabled $.Values.metrics.podMonitor.enabled) (not $isRelabeled) }}
    {{- $noOwnBroker = printf `absent(up{job="oncelog", namespace=%q, pod=~"(%s-[0-9]+)?"})` $.Release.Namespace (include "oncelog.fullname" $) }}
    {{- end }}
    {{- range $path, $_ := $.Files.Glob "files/alerts/*.rules.yml" }}
    {{- range (fromYaml ($.Files.Get $path)).groups }}
    {{- $kept := list }}
    {{- range .rules }}
    {{- if not (has (default "" .alert) $excluded) }}
    {{- if and .alert $labels }}
    {{- $_ := set . "labels" (merge (dict) $labels (default (dict) .labels)) }}
    {{- end }}
    {{- $rule := set . "expr" (replace $noBroker $noOwnBroker .expr) }}
    {{- range $name, $base := $bases }}
    {{- if and $base (hasKey (default (dict) $rule.annotations) $name) }}
    {{- $path := get $rule.annotations $name | trimPrefix "/" }}
    {{- $_ := set $rule.annotations $name (printf "%s/%s" (trimSuffix "/" $base) $path) }}
    {{- end }}
    {{- end }}
    {{- $kept = append $kept . }}
    {{- end }}
    {{- end }}
    {{- if $kept }}
    {{- toYaml (list (set . "rules" $kept)) | nindent 4 }}
    {{- end }}
    {{- end }}
    {{- end }}
    {{- with .extraGroups }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
