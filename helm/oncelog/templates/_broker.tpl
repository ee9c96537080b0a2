{{/* What the only broker of a release advertises inside the cluster. */}}
{{- define "oncelog.loneAdvertised" -}}
{{- $l := .Values.listeners.internal -}}
{{- if $l.advertised -}}
{{ $l.advertised }}
{{- else if eq $l.advertise "service" -}}
{{ include "oncelog.bootstrap" . }}
{{- else -}}
{{ include "oncelog.fqdn" (dict "name" (printf "{pod_name}.%s" (include "oncelog.headless" .)) "root" .) }}:{{ $l.port }}
{{- end }}
{{- end }}

{{/*
Each of several brokers advertises a Service of its own. A Pod's name would lead to its old IP address for as long as
DNS caches it, and in a rolling upgrade the new leader is a Pod that has just been replaced.
*/}}
{{- define "oncelog.internalAdvertised" -}}
{{- $given := .Values.listeners.internal.advertised -}}
{{- if not (include "oncelog.several" .) -}}
{{ include "oncelog.loneAdvertised" . }}
{{- else if $given -}}
{{ include "oncelog.mustDiffer" (dict "name" "listeners.internal.advertised" "address" $given) }}{{ $given }}
{{- else -}}
{{ include "oncelog.fqdn" (dict "name" "{pod_name}" "root" .) }}:{{ .Values.service.port }}
{{- end }}
{{- end }}

{{- define "oncelog.externalAdvertised" -}}
{{- $l := .Values.listeners.external -}}
{{- $perPod := include "oncelog.perPod" . | fromYaml -}}
{{- if $perPod -}}
{{ $perPod.advertised }}
{{- else if $l.advertised -}}
{{ $l.advertised }}
{{- else if and (eq $l.service.type "NodePort") $l.service.nodePort -}}
{node_ip}:{{ $l.service.nodePort | int }}
{{- else -}}
{{ fail "listeners.external.enabled needs an address to advertise: set listeners.external.advertised (kafka.example.com:9094), or service.type NodePort and service.nodePort, whose nodes' addresses are then advertised" }}
{{- end }}
{{- end }}

{{- define "oncelog.env" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- /* If one of them is an IPv6 address, the broker binds [::] in place of 0.0.0.0. */}}
- name: POD_IPS
  valueFrom: {fieldRef: {fieldPath: status.podIPs}}
- name: NODE_IP
  valueFrom: {fieldRef: {fieldPath: status.hostIP}}
- name: ONCELOG_DATA_DIR
  value: /var/lib/oncelog
- name: ONCELOG_LISTENERS__INTERNAL__BIND
  value: 0.0.0.0:{{ .Values.listeners.internal.port }}
- name: ONCELOG_LISTENERS__INTERNAL__ADVERTISED
  value: {{ include "oncelog.internalAdvertised" . | quote }}
{{- with include "oncelog.relay" . | fromYaml }}
- name: ONCELOG_LISTENERS__INTERNAL__PROXY_BIND
  value: 0.0.0.0:{{ .port }}
- name: ONCELOG_LISTENERS__INTERNAL__PROXY_SOURCES
  value: {{ quote .sources }}
{{- end }}
{{- if .Values.listeners.external.enabled }}
- name: ONCELOG_LISTENERS__EXTERNAL__BIND
  value: 0.0.0.0:{{ .Values.listeners.external.port }}
- name: ONCELOG_LISTENERS__EXTERNAL__ADVERTISED
  value: {{ include "oncelog.externalAdvertised" . | quote }}
{{- else }}
- name: ONCELOG_LISTENERS__EXTERNAL__BIND
  value: 127.0.0.1:{{ .Values.listeners.external.port }}
{{- end }}
- name: ONCELOG_ADMIN__BIND
  value: 0.0.0.0:{{ .Values.admin.port }}
{{ include "oncelog.consoleEnv" . }}
{{- include "oncelog.settings" (dict "prefix" "ONCELOG_" "tree" (include "oncelog.securitySettings" . | fromYaml)) }}
{{- with include "oncelog.cluster" . | fromYaml }}
{{- include "oncelog.settings" (dict "prefix" "ONCELOG_CLUSTER__" "tree" .settings) }}
{{- with .env }}
{{ toYaml . }}
{{- end }}
{{- end }}
{{- include "oncelog.settings" (dict "prefix" "ONCELOG_" "tree" .Values.config) }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "oncelog.probe" -}}
httpGet: {path: {{ .path }}, port: admin{{ if eq .scheme "https" }}, scheme: HTTPS{{ end }}}
{{ toYaml .with }}
{{- end }}

{{/* Without a request for its cache, a Pod may land on a node that lacks the space, or get a small limit and be evicted. */}}
{{- define "oncelog.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) }}
{{- $requests := $resources.requests | default dict }}
{{- /* Kubernetes takes a limit as the request too. */}}
{{- $isGiven := or (hasKey $requests "ephemeral-storage") (hasKey ($resources.limits | default dict) "ephemeral-storage") }}
{{- $cluster := include "oncelog.cluster" . | fromYaml }}
{{- if and $cluster (not $isGiven) (not .withoutCache) }}
  {{- $_ := set $resources "requests" (set $requests "ephemeral-storage" $cluster.volumeSize) }}
{{- end }}
{{- toYaml $resources }}
{{- end }}

{{- define "oncelog.podSpec" -}}
{{- $scheme := (include "oncelog.security" . | fromYaml).adminScheme -}}
{{- $cluster := include "oncelog.cluster" . | fromYaml -}}
{{- $secrets := merge (include "oncelog.secrets" . | fromYaml) ($cluster.secrets | default dict) -}}
serviceAccountName: {{ include "oncelog.serviceAccount" . }}
automountServiceAccountToken: false
# The broker would mistake Kubernetes' Service variables for settings.
enableServiceLinks: false
terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- $placement := include "oncelog.placement" . | fromYaml }}
{{- with $placement.affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $placement.spread }}
topologySpreadConstraints:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.extraInitContainers }}
initContainers:
  {{- toYaml . | nindent 2 }}
{{- end }}
containers:
  - name: oncelog
    image: {{ include "oncelog.image" . }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    {{- $args := .Values.extraArgs | default list }}
    {{- /* An empty prefix has a meaning, but an empty variable counts as unset. */}}
    {{- if eq (dig "groups" "dead_letter_prefix" "unset" (.Values.config | default dict)) "" }}
      {{- $args = concat (list "--set" "groups.dead_letter_prefix=") $args }}
    {{- end }}
    {{- with $args }}
    args:
      - serve
      {{- toYaml . | nindent 6 }}
    {{- end }}
    env:
      {{- include "oncelog.env" . | nindent 6 }}
    {{- with .Values.extraEnvFrom }}
    envFrom:
      {{- toYaml . | nindent 6 }}
    {{- end }}
    ports:
      - {name: kafka, containerPort: {{ .Values.listeners.internal.port }}}
      {{- if .Values.listeners.external.enabled }}
      - {name: kafka-external, containerPort: {{ .Values.listeners.external.port }}}
      {{- end }}
      - {name: admin, containerPort: {{ .Values.admin.port }}}
      {{- with $cluster.tunnelPort }}
      - {name: tunnel, containerPort: {{ . }}}
      {{- end }}
      {{- with include "oncelog.relay" . | fromYaml }}
      - {name: kafka-proxy, containerPort: {{ .port }}}
      {{- end }}
      {{- $console := include "oncelog.console" . | fromYaml }}
      {{- if $console.service.enabled }}
      - {name: console, containerPort: {{ $console.port }}}
      {{- end }}
    startupProbe:
      {{- include "oncelog.probe" (dict "path" "/livez" "scheme" $scheme "with" .Values.probes.startup) | nindent 6 }}
    readinessProbe:
      {{- include "oncelog.probe" (dict "path" "/readyz" "scheme" $scheme "with" .Values.probes.readiness) | nindent 6 }}
    livenessProbe:
      {{- include "oncelog.probe" (dict "path" "/livez" "scheme" $scheme "with" .Values.probes.liveness) | nindent 6 }}
    resources:
      {{- include "oncelog.resources" . | nindent 6 }}
    securityContext:
      {{- toYaml .Values.securityContext | nindent 6 }}
    volumeMounts:
      - {name: data, mountPath: /var/lib/oncelog}
      - {name: tmp, mountPath: /tmp}
      {{- range $name, $_ := $secrets }}
      - {name: oncelog-{{ $name }}, mountPath: /run/oncelog/{{ $name }}, readOnly: true}
      {{- end }}
      {{- if $cluster.tokenAudience }}
      - {name: oncelog-web-identity, mountPath: /run/oncelog/web-identity, readOnly: true}
      {{- end }}
      {{- with .Values.extraVolumeMounts }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  {{- with .Values.extraContainers }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumes:
  - name: tmp
    emptyDir: {sizeLimit: 64Mi}
  {{- if $cluster }}
  - name: data
    emptyDir: {sizeLimit: {{ $cluster.volumeSize }}}
  {{- else if not .Values.persistence.enabled }}
  - name: data
    emptyDir: {}
  {{- else if .Values.persistence.existingClaim }}
  - name: data
    persistentVolumeClaim: {claimName: {{ .Values.persistence.existingClaim }}}
  {{- end }}
  {{- range $name, $secret := $secrets }}
  - name: oncelog-{{ $name }}
    secret: {{ toJson $secret }}
  {{- end }}
  {{- with $cluster.tokenAudience }}
  - name: oncelog-web-identity
    projected:
      sources:
        - serviceAccountToken: {audience: {{ quote . }}, expirationSeconds: 3600, path: token}
  {{- end }}
  {{- with .Values.extraVolumes }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
