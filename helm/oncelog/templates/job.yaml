{{- /* A command of `oncelog cluster` in a Pod that is made from the brokers', so that it has their settings and secrets. */}}
{{- $job := .Values.job | default dict }}
{{- with $job.args }}
{{- $cluster := include "oncelog.cluster" $ | fromYaml }}
{{- if not $cluster }}
  {{- fail "job.args needs cluster.enabled: give helm template the release's values" }}
{{- end }}
{{- if and (has (first .) (list "adopt" "export")) (not $job.claim) }}
  {{- fail (printf "%s needs job.claim, the volume claim that is mounted at /claim" (first .)) }}
{{- end }}
{{- $name := printf "%s-job" (include "oncelog.fullname" $) }}
{{- /* No Service and no disruption budget may take it for a broker. */}}
{{- $selector := set (include "oncelog.selector" $ | fromYaml) "app.kubernetes.io/component" "job" }}
{{- $labels := merge (dict) $selector (include "oncelog.labels" $ | fromYaml) }}
{{- $pod := mustMergeOverwrite (include "oncelog.podSpec" $ | fromYaml) (deepCopy ($.Values.podSpec | default dict)) }}
{{- $container := omit (first $pod.containers) "ports" "startupProbe" "readinessProbe" "livenessProbe" }}
{{- $_ := set $container "args" (concat (list "cluster") . ($.Values.extraArgs | default list)) }}
{{- /* The brokers' settings take an ordinal from the Pod's name. */}}
{{- $firstPod := dict "name" "POD_NAME" "value" (printf "%s-0" (include "oncelog.fullname" $)) }}
{{- $env := list }}
{{- range $container.env }}
  {{- $env = append $env (ternary $firstPod . (eq .name "POD_NAME")) }}
{{- end }}
{{- $_ = set $container "env" $env }}
{{- with $job.claim }}
  {{- $_ = set $container "volumeMounts" (append $container.volumeMounts (dict "name" "oncelog-claim" "mountPath" "/claim")) }}
  {{- $_ = set $pod "volumes" (append $pod.volumes (dict "name" "oncelog-claim" "persistentVolumeClaim" (dict "claimName" .))) }}
{{- end }}
{{- /* A proxy for the database must run beside the command, and end with it. */}}
{{- range rest $pod.containers }}
  {{- $_ = set $pod "initContainers" (append ($pod.initContainers | default list) (set . "restartPolicy" "Always")) }}
{{- end }}
{{- with $pod.affinity }}
  {{- $_ = unset . "podAntiAffinity" }}
{{- end }}
{{- $_ = set $pod "containers" (list $container) }}
{{- $_ = set $pod "restartPolicy" "Never" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  # The commands wait through an outage by themselves, and a refusal needs a reader.
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- toYaml (merge (dict) $selector ($.Values.podLabels | default dict)) | nindent 8 }}
      {{- with $.Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- toYaml (omit $pod "topologySpreadConstraints") | nindent 6 }}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    {{- with concat ($cluster.egress | default list) ($.Values.networkPolicy.egress | default list) }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
