{{/*
The console values as YAML. Defaults are repeated here because `helm upgrade --reuse-values` ignores new defaults.
`takenBy` names any other user of the port in the Pod. `runs` is true if the console is started.
*/}}
{{- define "oncelog.console" -}}
{{- $given := .Values.console | default dict -}}
{{- $service := $given.service | default dict -}}
{{- $enabled := ne (toString $given.enabled) "false" -}}
{{- $port := $given.port | default 9645 | int -}}
{{- $published := and $enabled ($service.enabled | default false) -}}
{{- $takenBy := "" -}}
{{- range $name, $other := dict "admin" .Values.admin "listeners.internal" .Values.listeners.internal "listeners.external" .Values.listeners.external -}}
  {{- if eq (int $other.port) $port }}{{ $takenBy = printf "%s.port" $name }}{{ end -}}
{{- end -}}
{{- $takenBeside := false -}}
{{- range $container := concat (.Values.extraContainers | default list) (.Values.extraInitContainers | default list) -}}
  {{- range $container.ports -}}
    {{- if and (eq (int .containerPort) $port) (eq (.protocol | default "TCP") "TCP") -}}
      {{- $takenBy = printf "the container %s" $container.name -}}
      {{- $takenBeside = true -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $asked := or $published (ne $port 9645) -}}
{{- if and $enabled $asked $takenBy -}}
  {{- fail (printf "%s has port %d already: set console.port to another one" $takenBy $port) -}}
{{- end -}}
runs: {{ and $enabled (not $takenBy) }}
takenBy: {{ ternary $takenBy "" $enabled | quote }}
port: {{ $port }}
{{- if or (not $enabled) $takenBeside }}
bind: "off"
{{- else if $asked }}
bind: {{ ternary "0.0.0.0" "127.0.0.1" $published }}:{{ $port }}
{{- else }}
bind: ""
{{- end }}
readOnly: {{ ternary $given.readOnly (and $published (not (include "oncelog.security" . | fromYaml).secured)) (kindIs "bool" $given.readOnly) }}
hosts: {{ $given.hosts | default list | toJson }}
service:
  enabled: {{ $published }}
  name: {{ include "oncelog.fullname" . }}-console
  port: {{ $service.port | default 9645 | int }}
  annotations: {{ $service.annotations | default dict | toJson }}
{{- end }}

{{/*
An empty bind resets the image's 0.0.0.0 to the broker's default, 127.0.0.1:9645. Unlike an explicit address, it does
not fail startup if the port is taken or the image has no console.
*/}}
{{- define "oncelog.consoleEnv" -}}
{{- $console := include "oncelog.console" . | fromYaml -}}
- name: ONCELOG_CONSOLE__BIND
  value: {{ $console.bind | quote }}
{{- if $console.runs }}
{{- if or $console.readOnly $console.service.enabled }}
- name: ONCELOG_CONSOLE__READ_ONLY
  value: {{ $console.readOnly | quote }}
{{- end }}
{{- $hosts := $console.hosts }}
{{- if $console.service.enabled }}
{{- $name := $console.service.name }}
{{- $short := printf "%s.%s" $name .Release.Namespace }}
{{- $hosts = concat (list $name $short (printf "%s.svc" $short) (include "oncelog.fqdn" (dict "name" $name "root" .))) $hosts }}
{{- end }}
{{- with $hosts }}
- name: ONCELOG_CONSOLE__HOSTS
  value: {{ uniq . | join "," | quote }}
{{- end }}
{{- end }}
{{- end }}
