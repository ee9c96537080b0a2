apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "oncelog.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncelog.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "oncelog.headless" . }}
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  revisionHistoryLimit: {{ .Values.revisionHistoryLimit }}
  updateStrategy:
    {{- toYaml .Values.updateStrategy | nindent 4 }}
  selector:
    matchLabels:
      {{- include "oncelog.selector" . | nindent 6 }}
  template:
    metadata:
      # The chart version is omitted so that a chart upgrade alone does not restart the Pod.
      labels:
        {{- include "oncelog.selector" . | nindent 8 }}
        {{- with include "oncelog.relay" . | fromYaml }}
        oncelog.proxy-port: {{ quote .port }}
        {{- end }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- $spec := include "oncelog.podSpec" . }}
      {{- if .Values.podSpec }}
      {{- toYaml (mustMergeOverwrite (fromYaml $spec) .Values.podSpec) | nindent 6 }}
      {{- else }}
      {{- $spec | nindent 6 }}
      {{- end }}
  {{- if and .Values.persistence.enabled (not .Values.persistence.existingClaim) (not (include "oncelog.cluster" . | fromYaml)) }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.persistence.whenDeleted }}
    whenScaled: {{ .Values.persistence.whenScaled }}
  volumeClaimTemplates:
    # Kubernetes adds the first two fields by itself, and Argo CD would report that as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "oncelog.selector" . | nindent 10 }}
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: {{ toJson .Values.persistence.accessModes }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
