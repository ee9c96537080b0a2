{{- with .Values.networkPolicy }}
{{- if .enabled }}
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
        {{- if .admin }}
        {{- toYaml .admin | nindent 8 }}
        {{- else }}
        - podSelector: {}
        {{- end }}
    {{- if (include "oncelog.console" $ | fromYaml).service.enabled }}
    - ports:
        - {port: console, protocol: TCP}
      from:
        {{- if .console }}
        {{- toYaml .console | nindent 8 }}
        {{- else }}
        {{- /* The console shows records, so unlike the admin port it is not open to the whole namespace. */}}
        - podSelector:
            matchLabels:
              {{ include "oncelog.clientLabel" $ }}: "true"
        {{- end }}
    {{- end }}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    {{- with (include "oncelog.cluster" $ | fromYaml).egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    {{- with .egress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
