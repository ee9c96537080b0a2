{{/* Settings as environment variables: `topics.auto_create` is ONCELOG_TOPICS__AUTO_CREATE. */}}
{{- define "oncelog.settings" -}}
{{- $prefix := .prefix -}}
{{- range $key, $value := .tree }}
{{- $name := printf "%s%s" $prefix (upper $key) }}
{{- if kindIs "map" $value }}
{{- include "oncelog.settings" (dict "prefix" (printf "%s__" $name) "tree" $value) }}
{{- else if not (kindIs "invalid" $value) }}
- name: {{ $name }}
  {{- if and (eq $key "create_topics") (kindIs "slice" $value) }}
  value: {{ include "oncelog.topics" $value | quote }}
  {{- else if and (eq $key "group_configs") (kindIs "slice" $value) }}
  value: {{ include "oncelog.groupConfigs" $value | trim | quote }}
  {{- else }}
  value: {{ include "oncelog.text" $value | quote }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* A value as a variable holds it. Helm parses YAML integers as floats, which print as 1e+09 and round 2^63 - 1 up. */}}
{{- define "oncelog.text" -}}
{{- if kindIs "slice" . -}}
{{ join "," . }}
{{- else if not (kindIs "float64" .) -}}
{{ . }}
{{- else if eq . 9223372036854775807.0 -}}
9223372036854775807
{{- else if eq . (floor .) -}}
{{ printf "%.0f" . }}
{{- else -}}
{{ . }}
{{- end }}
{{- end }}

{{/* A list of declared topics in the one-line form, `name:partitions:key=value`. */}}
{{- define "oncelog.topics" -}}
{{- $topics := list }}
{{- range $topic := . }}
  {{- $configs := include "oncelog.topicConfigs" (dict "prefix" "" "tree" $topic.configs) | fromYaml }}
  {{- $fields := list $topic.name (include "oncelog.text" ($topic.partitions | default "")) }}
  {{- range $key, $value := omit $configs "cleanup.policy" }}
    {{- if regexMatch "[,:\n]" (print $key $value) }}
      {{- fail (printf "config.create_topics cannot pass on a comma or a colon in %s of %s: set that config with `oncelog topic`" $key $topic.name) }}
    {{- end }}
    {{- $fields = append $fields (printf "%s=%s" $key $value) }}
  {{- end }}
  {{- /* The broker reads the comma of `compact,delete` only in the last field. Any other comma begins a topic. */}}
  {{- range $key, $value := pick $configs "cleanup.policy" }}
    {{- if not (regexMatch "^((compact|delete)( *, *(compact|delete))?)?$" $value) }}
      {{- fail (printf "config.create_topics: the cleanup.policy of %s must be compact, delete or both" $topic.name) }}
    {{- end }}
    {{- $fields = append $fields (printf "%s=%s" $key $value) }}
  {{- end }}
  {{- $topics = append $topics (join ":" $fields) }}
{{- end }}
{{- join "," $topics }}
{{- end }}

{{/* A list of groups with their configs as lines, `GROUP:KEY=VALUE`. */}}
{{- define "oncelog.groupConfigs" -}}
{{- range $group := . }}
{{- range $key, $value := include "oncelog.topicConfigs" (dict "prefix" "" "tree" $group.configs) | fromYaml }}
{{ $group.name }}:{{ $key }}={{ replace "\n" " " $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The configs of a topic or a group as flat YAML. `--set` turns a name such as retention.ms into nested maps. */}}
{{- define "oncelog.topicConfigs" -}}
{{- range $key, $value := .tree }}
{{- if kindIs "map" $value }}
{{- include "oncelog.topicConfigs" (dict "prefix" (print $.prefix $key ".") "tree" $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{ print $.prefix $key | quote }}: {{ include "oncelog.text" $value | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The port of the trace collector, unless there is none or it is in the Pod. Fails for a URL that the broker refuses. */}}
{{- define "oncelog.collectorPort" -}}
{{- with (.Values.config.tracing | default dict).endpoint }}
{{- $authority := regexFind "^http://[^/]*" . | trimPrefix "http://" }}
{{- $port := regexFind ":[0-9]+$" $authority | trimPrefix ":" | default "80" | atoi }}
{{- $isUrl := regexMatch `^http://([A-Za-z0-9._-]+|\[[A-Za-z0-9.:]+\])(:[0-9]+)?(/[!-~]*)?$` . }}
{{- if or (not $isUrl) (lt $port 1) (gt $port 65535) }}
  {{- fail "config.tracing.endpoint must be an OTLP/HTTP URL without TLS and credentials, such as http://collector.observability:4318" }}
{{- end }}
{{- if not (regexMatch `^(localhost|127\.[0-9.]+|\[::1\])(:[0-9]+)?$` $authority) }}{{ $port }}{{ end }}
{{- end }}
{{- end }}

{{/* The bytes of a size, which may have a unit. */}}
{{- define "oncelog.bytes" -}}
{{- $size := include "oncelog.text" . | lower }}
{{- $units := dict "kb" 1e3 "mb" 1e6 "gb" 1e9 "tb" 1e12 "kib" 1024 "mib" 1048576 "gib" 1073741824 "tib" 1099511627776 }}
{{- mulf (regexFind "^[0-9.]+" $size) (get $units (regexFind "[a-z]+$" $size) | default 1) | int64 }}
{{- end }}
