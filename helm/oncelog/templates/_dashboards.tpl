{{/*
A dashboard without white space. A client-side apply copies the whole object into an annotation of at most 256 KiB.
*/}}
{{- define "oncelog.dashboard" -}}
{{- $text := .root.Files.Get .path -}}
{{- with .root.Values.metrics.dashboards.consoleUrl -}}
{{- $text = replace `"http://localhost:9645"` (trimSuffix "/" . | toJson) $text -}}
{{- end -}}
{{- mustFromJson $text | toRawJson }}
{{- end }}
