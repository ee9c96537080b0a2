{{- $given := dig "tls" "certManager" dict (.Values.security | default dict) }}
{{- if $given.issuerRef }}
{{- $security := include "oncelog.security" . | fromYaml }}
{{- $console := include "oncelog.console" . | fromYaml }}
{{- $name := include "oncelog.fullname" . }}
{{- $services := list }}
{{- $hosts := $given.extraHosts | default list }}
{{- $advertised := list }}
{{- if $security.listeners.internal.tls }}
  {{- $services = append $services $name }}
  {{- /* When replicas rise from one, the first Pod loads the new certificate while it still has its old address. */}}
  {{- $advertised = concat $advertised (list (include "oncelog.internalAdvertised" .) (include "oncelog.loneAdvertised" .)) }}
{{- end }}
{{- if and .Values.listeners.external.enabled $security.listeners.external.tls }}
  {{- $advertised = append $advertised (include "oncelog.externalAdvertised" .) }}
  {{- with .Values.listeners.external.advertised }}{{ $advertised = append $advertised . }}{{ end }}
  {{- if .Values.test.external }}{{ $services = append $services (print $name "-external") }}{{ end }}
{{- end }}
{{- if eq $security.adminScheme "https" }}
  {{- $services = append $services (print $name "-admin") }}
{{- end }}
{{- if eq $security.consoleScheme "https" }}
  {{- $services = append $services $console.service.name }}
  {{- $hosts = concat $hosts $console.hosts }}
{{- end }}
{{- range $services }}
  {{- $short := printf "%s.%s" . $.Release.Namespace }}
  {{- $hosts = concat $hosts (list . $short (print $short ".svc") (include "oncelog.fqdn" (dict "name" . "root" $))) }}
{{- end }}
{{- range $template := $advertised }}
  {{- range $ordinal := until (max 1 $.Values.replicas | int) }}
    {{- $address := include "oncelog.ofPod" (dict "text" $template "ordinal" $ordinal "root" $) }}
    {{- $host := regexReplaceAll ":[0-9]+$" $address "" | trimAll "[]" }}
    {{- if not (contains "{" $host) }}
      {{- $hosts = append $hosts $host }}
    {{- else if not $given.extraHosts }}
      {{- fail (printf "the certificate cannot name %s before the Pod runs: list its possible values in security.tls.certManager.extraHosts" $host) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $names := dict "dnsNames" list "ipAddresses" list }}
{{- range uniq $hosts }}
  {{- $kind := ternary "ipAddresses" "dnsNames" (regexMatch "^[0-9.]+$|:" .) }}
  {{- $_ := set $names $kind (append (get $names $kind) .) }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "oncelog.labels" . | nindent 4 }}
spec:
  secretName: {{ $security.tlsSecret }}
  issuerRef: {{ toJson $given.issuerRef }}
  # Java refuses a certificate without a subject. A common name would have to be a host name of at most 64 bytes.
  subject: {organizations: [oncelog]}
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  usages: [digital signature, server auth]
  {{- toYaml $names | nindent 2 }}
{{- end }}
