{{/*
The template of a Pod that runs `oncelog cluster ARGS`. It is made from the brokers', so that it has their settings and secrets.
It takes `root`, `component`, `args`, and perhaps a `claim`.
*/}}
{{- define "oncelog.commandPod" -}}
{{- $root := set (omit .root "isCommand") "isCommand" true }}
{{- $pod := mustMergeOverwrite (include "oncelog.podSpec" $root | fromYaml) (deepCopy ($root.Values.podSpec | default dict)) }}
{{- $container := omit (first $pod.containers) "ports" "startupProbe" "readinessProbe" "livenessProbe" }}
{{- $_ := set $container "args" (concat (list "cluster") .args ($root.Values.extraArgs | default list)) }}
{{- /* The brokers' settings take an ordinal from the Pod's name. */}}
{{- $firstPod := dict "name" "POD_NAME" "value" (printf "%s-0" (include "oncelog.fullname" $root)) }}
{{- $env := list }}
{{- range $container.env }}
  {{- $env = append $env (ternary $firstPod . (eq .name "POD_NAME")) }}
{{- end }}
{{- $_ = set $container "env" $env }}
{{- with .claim }}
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
{{- $_ = set $pod "restartPolicy" "Never" -}}
metadata:
  labels:
    {{- toYaml (merge (include "oncelog.commandSelector" . | fromYaml) ($root.Values.podLabels | default dict)) | nindent 4 }}
  {{- with $root.Values.podAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- toYaml (omit $pod "topologySpreadConstraints") | nindent 2 }}
{{- end }}

{{/* No Service and no disruption budget may take the Pod for a broker. */}}
{{- define "oncelog.commandSelector" -}}
{{- toYaml (set (include "oncelog.selector" .root | fromYaml) "app.kubernetes.io/component" .component) }}
{{- end }}

{{/* It takes a `name` too. */}}
{{- define "oncelog.commandMetadata" -}}
name: {{ .name }}
namespace: {{ .root.Release.Namespace }}
labels:
  {{- toYaml (merge (include "oncelog.commandSelector" . | fromYaml) (include "oncelog.labels" .root | fromYaml)) | nindent 2 }}
{{- end }}

{{- define "oncelog.commandPolicy" -}}
{{- $values := .root.Values }}
{{- if $values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "oncelog.commandMetadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "oncelog.commandSelector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    {{- with concat ($values.cluster.egress | default list) ($values.networkPolicy.egress | default list) }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
