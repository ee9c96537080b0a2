# Gives the Pod a stable DNS name that also resolves while the broker is not ready.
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
  selector:
    {{- include "oncelog.selector" . | nindent 4 }}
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
{{- with .Values.listeners.external }}
{{- if .enabled }}
---
# The bootstrap address for clients outside the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oncelog.fullname" $ }}-external
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- include "oncelog.labels" $ | nindent 4 }}
  {{- with .service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .service.type }}
  {{- with .service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with .service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with .service.externalTrafficPolicy }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  selector:
    {{- include "oncelog.selector" $ | nindent 4 }}
  ports:
    - name: kafka-external
      port: {{ .service.port }}
      targetPort: kafka-external
      {{- with .service.nodePort }}
      nodePort: {{ . }}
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
