{{- /* There is one Pod per address, because `helm test --logs` supports only single-container Pods. */}}
{{- if .Values.test.enabled }}
{{- $name := include "oncelog.fullname" . }}
{{- $addresses := dict (printf "%s-test" $name) (include "oncelog.bootstrap" .) }}
{{- if and .Values.test.external .Values.listeners.external.enabled }}
{{- $host := include "oncelog.fqdn" (dict "name" (printf "%s-external" $name) "root" .) }}
{{- $_ := set $addresses (printf "%s-test-external" $name) (printf "%s:%v" $host .Values.listeners.external.service.port) }}
{{- end }}
{{- range $pod, $address := $addresses }}
{{- $listener := ternary "external" "internal" (hasSuffix "-external" $pod) }}
{{- $client := include "oncelog.testClient" (dict "listener" $listener "root" $) | fromYaml }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $pod }}
  namespace: {{ $.Release.Namespace }}
  # The labels differ from the broker's so that no Service selects this Pod.
  labels:
    app.kubernetes.io/name: {{ include "oncelog.name" $ }}
    app.kubernetes.io/instance: {{ $.Release.Name }}
    app.kubernetes.io/component: test
    {{ include "oncelog.clientLabel" $ }}: "true"
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- toYaml (omit $.Values.podSecurityContext "fsGroup" "fsGroupChangePolicy") | nindent 4 }}
  {{- with $.Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $.Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $.Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: doctor
      image: {{ include "oncelog.image" $ }}
      imagePullPolicy: {{ $.Values.image.pullPolicy }}
      args:
        - doctor
        - --bootstrap
        - {{ $address | quote }}
        - --transaction
        - --timeout-s
        - {{ $.Values.test.timeoutSeconds | quote }}
        {{- range $client.args }}
        - {{ quote . }}
        {{- end }}
      securityContext:
        {{- toYaml $.Values.securityContext | nindent 8 }}
      resources:
        requests: {cpu: 10m, memory: 32Mi}
        limits: {memory: 256Mi}
  {{- with $client.sources }}
      volumeMounts:
        - {name: credentials, mountPath: /run/oncelog, readOnly: true}
  volumes:
    - name: credentials
      projected:
        sources: {{ toJson . }}
  {{- end }}
{{- end }}
{{- end }}
