{{- define "oncelog.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* Truncated so that suffixes and the Pod's ordinal still fit in 63 characters. */}}
{{- define "oncelog.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- default $full .Values.fullnameOverride | trunc 50 | trimSuffix "-" }}
{{- end }}

{{- define "oncelog.headless" -}}
{{- include "oncelog.fullname" . }}-headless
{{- end }}

{{/* The fully qualified DNS name of a Service in this namespace. */}}
{{- define "oncelog.fqdn" -}}
{{- printf "%s.%s.svc.%s" .name .root.Release.Namespace .root.Values.clusterDomain }}
{{- end }}

{{- define "oncelog.bootstrap" -}}
{{- include "oncelog.fqdn" (dict "name" (include "oncelog.fullname" .) "root" .) }}:{{ .Values.service.port }}
{{- end }}

{{/* These labels must not change in an upgrade, because selectors and claim templates are immutable. */}}
{{- define "oncelog.selector" -}}
app.kubernetes.io/name: {{ include "oncelog.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: broker
{{- end }}

{{- define "oncelog.labels" -}}
{{ include "oncelog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimSuffix "-" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "oncelog.image" -}}
{{- $i := .Values.image -}}
{{- with include "oncelog.registry" . }}{{ . }}/{{ end }}{{ $i.repository }}
{{- if $i.digest }}@{{ $i.digest }}{{ else }}:{{ default .Chart.AppVersion $i.tag }}{{ end }}
{{- end }}

{{/* A published chart names its registry, which holds only the default repository. */}}
{{- define "oncelog.registry" -}}
{{- if .Values.image.registry }}{{ .Values.image.registry }}
{{- else if eq .Values.image.repository "oncelog" }}{{ index .Chart.Annotations "oncelog/registry" }}{{ end }}
{{- end }}

{{- define "oncelog.serviceAccount" -}}
{{- $own := ternary (include "oncelog.fullname" .) "default" .Values.serviceAccount.create -}}
{{- default $own .Values.serviceAccount.name }}
{{- end }}

{{/* The label that lets a Pod of the same namespace through the NetworkPolicy. */}}
{{- define "oncelog.clientLabel" -}}
{{- include "oncelog.fullname" . }}-client
{{- end }}
