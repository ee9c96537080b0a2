{{- /* The token with which Prometheus scrapes a secured broker. An upgrade keeps it, because a broker reads it only at startup. */}}
{{- with $token := (include "oncelog.security" . | fromYaml).metricsToken }}
{{- if $token.generated }}
{{- $value := dig "data" $token.key (randAlphaNum 40 | b64enc) (lookup "v1" "Secret" $.Release.Namespace $token.name) }}
{{- /* A monitor can name only a Secret of its own namespace. */}}
{{- $namespaces := list $.Release.Namespace }}
{{- range list $.Values.metrics.serviceMonitor $.Values.metrics.podMonitor }}
  {{- if and .enabled .namespace }}{{ $namespaces = append $namespaces .namespace }}{{ end }}
{{- end }}
{{- range uniq $namespaces }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $token.name }}
  namespace: {{ . }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
data:
  {{ quote $token.key }}: {{ quote $value }}
{{- end }}
{{- end }}
{{- end }}
