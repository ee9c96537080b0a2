{{- /* Runs one command of `oncelog cluster`. */}}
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
{{- $command := dict "root" $ "name" $name "component" "job" "args" . "claim" $job.claim }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "oncelog.commandMetadata" $command | nindent 2 }}
spec:
  # The commands wait through an outage by themselves, and a refusal needs a reader.
  backoffLimit: 0
  template:
    {{- include "oncelog.commandPod" $command | nindent 4 }}
{{- include "oncelog.commandPolicy" $command }}
{{- end }}
