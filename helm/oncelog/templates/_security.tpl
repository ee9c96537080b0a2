{{/*
The validated security values as YAML. Defaults are repeated here because `helm upgrade --reuse-values` ignores new
defaults.
*/}}
{{- define "oncelog.security" -}}
{{- $given := .Values.security | default dict -}}
{{- $config := .Values.config | default dict -}}
{{- $tls := $given.tls | default dict -}}
{{- $acl := $given.acl | default dict -}}
{{- $users := dig "users" "existingSecret" "" $given -}}
{{- $token := dig "adminToken" "existingSecret" "" $given -}}
{{- $sasl := or $users (dig "sasl" "oauth" "jwks" "" $config) -}}
{{- $secret := $tls.existingSecret | default "" -}}
{{- if dig "certManager" "issuerRef" "" $tls -}}
  {{- if $secret }}{{ fail "set either security.tls.existingSecret or security.tls.certManager.issuerRef, not both" }}{{ end -}}
  {{- $secret = printf "%s-tls" (include "oncelog.fullname" .) -}}
{{- end -}}
{{- $needsCertificate := or $tls.admin $tls.console $tls.clientCaSecret -}}
{{- $authenticates := false -}}
{{- $protocols := list -}}
{{- $checksCertificates := false -}}
listeners:
{{- range $name := list "internal" "external" }}
  {{- /* An external listener that is not enabled still listens on the Pod's loopback, so it is secured like the other. */}}
  {{- $listener := index $.Values.listeners (ternary $name "internal" $.Values.listeners.external.enabled) }}
  {{- $protocol := $listener.protocol | default (print (ternary "" "SASL_" (empty $sasl)) (ternary "PLAINTEXT" "SSL" (empty $secret))) }}
  {{- $clientAuth := $listener.clientAuth | default "none" }}
  {{- if and (hasPrefix "SASL" $protocol) (not $sasl) }}
    {{- fail (printf "listeners.%s.protocol %s needs security.users.existingSecret or config.sasl.oauth.jwks" $name $protocol) }}
  {{- end }}
  {{- if and (ne $clientAuth "none") (not (and (hasSuffix "SSL" $protocol) $tls.clientCaSecret)) }}
    {{- fail (printf "listeners.%s.clientAuth needs TLS on that listener and security.tls.clientCaSecret" $name) }}
  {{- end }}
  {{- $needsCertificate = or $needsCertificate (hasSuffix "SSL" $protocol) }}
  {{- $authenticates = or $authenticates (hasPrefix "SASL" $protocol) (ne $clientAuth "none") }}
  {{- $protocols = append $protocols $protocol }}
  {{- $checksCertificates = or $checksCertificates (ne $clientAuth "none") }}
  {{- $offered := dig "listeners" $name "sasl" "mechanisms" (dig "sasl" "mechanisms" "" $config) $config }}
  {{- $mechanism := "OAUTHBEARER" }}
  {{- range list "PLAIN" "SCRAM-SHA-256" "SCRAM-SHA-512" }}
    {{- if and $users (contains . ($offered | default . | toString | upper)) }}{{ $mechanism = . }}{{ end }}
  {{- end }}
  {{ $name }}:
    protocol: {{ $protocol }}
    mechanism: {{ $mechanism }}
    clientAuth: {{ $clientAuth }}
    tls: {{ hasSuffix "SSL" $protocol }}
    sasl: {{ hasPrefix "SASL" $protocol }}
    anonymous: {{ not (or (hasPrefix "SASL" $protocol) (eq $clientAuth "required")) }}
{{- end }}
{{- if and $needsCertificate (not $secret) }}
  {{- fail "TLS needs a certificate: set security.tls.existingSecret or security.tls.certManager.issuerRef" }}
{{- end }}
{{- if and $acl.rules (not $acl.enabled) }}
  {{- fail "security.acl.rules would not be enforced: set security.acl.enabled" }}
{{- end }}
{{- $auth := dig "admin" "auth" "auto" $config }}
{{- $asksForCertificate := ne (dig "admin" "client_auth" "none" $config) "none" }}
{{- $secured := not (empty (or $authenticates $acl.enabled $token $asksForCertificate (has $auth (list "required" "always")))) }}
{{- /* The broker refuses these too, but only once its Pod has been replaced. */}}
{{- if and $acl.superUsers (kindIs "invalid" $acl.enabled) }}
  {{- fail "security.acl.superUsers has no effect, because every client may do everything: set security.acl.enabled, to false if that is meant" }}
{{- end }}
{{- $hasSasl := or (has "SASL_SSL" $protocols) (has "SASL_PLAINTEXT" $protocols) }}
{{- $saysPlaintext := and (has "PLAINTEXT" $protocols) (or $secured $secret $sasl) }}
{{- if and (or (dig "sasl" "mechanisms" "" $config) (dig "sasl" "oauth" "jwks" "" $config)) (not $hasSasl) (not $saysPlaintext) }}
  {{- fail "no listener uses config.sasl: set security.users.existingSecret and a SASL protocol, or remove it" }}
{{- end }}
{{- $guardsHttp := and $secured (or $acl.enabled (not (or $token $asksForCertificate))) }}
{{- if and $users (not $hasSasl) (not $guardsHttp) (not (has "PLAINTEXT" $protocols)) (ne $auth "off") }}
  {{- fail "no port asks for the passwords of security.users: set listeners.internal.protocol to SASL_SSL, or config.admin.auth to off if that is meant" }}
{{- end }}
{{- if and $secret (not $needsCertificate) (not (has "PLAINTEXT" $protocols)) }}
  {{- fail "no port uses the certificate of security.tls: set a listener's protocol to SASL_SSL, or remove the certificate" }}
{{- end }}
{{- if and $tls.clientCaSecret (not $checksCertificates) (not $asksForCertificate) }}
  {{- fail "security.tls.clientCaSecret has no effect: set a listener's clientAuth, or remove it" }}
{{- end }}
{{- if and $hasSasl (dig "sasl" "oauth" "jwks" "" $config) (contains "OAUTHBEARER" (dig "sasl" "mechanisms" "OAUTHBEARER" $config | toString | upper)) }}
  {{- range $name, $meant := dict "issuer" "any" "audience" "none" }}
    {{- if not (dig "sasl" "oauth" $name "" $config) }}
      {{- fail (printf "tokens that are meant for others would be admitted: set config.sasl.oauth.%s, to %s if that is meant" $name $meant) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $guardsMetrics := and $secured (ne $auth "off") (not (dig "admin" "open_metrics" false $config)) }}
{{- $ownMetricsToken := dig "metricsToken" "existingSecret" "" $given }}
{{- if and $ownMetricsToken (not $secured) (ne $auth "off") (not (dig "admin" "open_metrics" false $config)) }}
  {{- fail "security.metricsToken has no effect on a broker that is not secured: set security.adminToken, or config.admin.open_metrics if that is meant" }}
{{- end }}
secured: {{ $secured }}
namesProtocols: {{ not (empty (or $secured $secret $sasl)) }}
{{- /* A command serves no metrics, and may run before the release has made the Secret. */}}
{{- if and (or $ownMetricsToken $guardsMetrics) (not .isCommand) }}
metricsToken:
  generated: {{ empty $ownMetricsToken }}
  name: {{ $ownMetricsToken | default (printf "%s-metrics" (include "oncelog.fullname" .)) | quote }}
  key: {{ dig "metricsToken" "key" "token" $given | quote }}
{{- end }}
tlsSecret: {{ $secret | quote }}
caKey: {{ dig "caKey" "ca.crt" $tls | quote }}
clientCaSecret: {{ $tls.clientCaSecret | default "" | quote }}
adminScheme: {{ ternary "http" "https" (empty $tls.admin) }}
consoleScheme: {{ ternary "http" "https" (empty $tls.console) }}
usersSecret: {{ $users | quote }}
tokenSecret: {{ $token | quote }}
tokenKey: {{ dig "adminToken" "key" "token" $given | quote }}
acl: {{ toJson $acl }}
{{- end }}

{{/* The Secrets that the broker reads, by their directories below /run/oncelog. */}}
{{- define "oncelog.secrets" -}}
{{- $s := include "oncelog.security" . | fromYaml -}}
{{- with $s.tlsSecret }}
tls: {secretName: {{ quote . }}}
{{- end }}
{{- with $s.clientCaSecret }}
client-ca: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with $s.usersSecret }}
passwords: {secretName: {{ quote . }}}
{{- end }}
{{- with $s.tokenSecret }}
admin: {secretName: {{ quote . }}, items: [{key: {{ quote $s.tokenKey }}, path: token}]}
{{- end }}
{{- with $s.metricsToken }}
metrics: {secretName: {{ quote .name }}, items: [{key: {{ quote .key }}, path: token}]}
{{- end }}
{{- end }}

{{/* The broker's settings as YAML. There are none without security values, so such a Pod is not restarted by an upgrade. */}}
{{- define "oncelog.securitySettings" -}}
{{- $s := include "oncelog.security" . | fromYaml -}}
listeners:
  {{- if $s.namesProtocols }}
  {{- range $name, $listener := $s.listeners }}
  {{ $name }}:
    protocol: {{ $listener.protocol }}
    {{- if ne $listener.clientAuth "none" }}
    tls: {client_auth: {{ $listener.clientAuth }}}
    {{- end }}
  {{- end }}
  {{- end }}
{{- if $s.tlsSecret }}
tls:
  cert_file: /run/oncelog/tls/tls.crt
  key_file: /run/oncelog/tls/tls.key
  client_ca_file: {{ if $s.clientCaSecret }}/run/oncelog/client-ca/ca.crt{{ end }}
{{- end }}
users_file: {{ if $s.usersSecret }}/run/oncelog/passwords{{ end }}
admin:
  token_file: {{ if $s.tokenSecret }}/run/oncelog/admin/token{{ end }}
  metrics_token_file: {{ if $s.metricsToken }}/run/oncelog/metrics/token{{ end }}
  tls: {{ if eq $s.adminScheme "https" }}true{{ end }}
console:
  tls: {{ if eq $s.consoleScheme "https" }}true{{ end }}
{{- if $s.acl.enabled }}
acl:
  enabled: true
  super_users: {{ with $s.acl.superUsers }}{{ join ";" . | quote }}{{ end }}
acls: {{ with $s.acl.rules }}{{ join "; " . | quote }}{{ end }}
{{- end }}
{{- end }}

{{/* How Prometheus connects to the admin port. */}}
{{- define "oncelog.scrapeAccess" -}}
{{- $s := include "oncelog.security" . | fromYaml -}}
scheme: {{ $s.adminScheme }}
{{- with $s.metricsToken }}
authorization:
  credentials: {name: {{ quote .name }}, key: {{ quote .key }}}
{{- end }}
{{- if eq $s.adminScheme "https" }}
tlsConfig:
  serverName: {{ include "oncelog.fqdn" (dict "name" (printf "%s-admin" (include "oncelog.fullname" .)) "root" .) }}
  {{- with $s.caKey }}
  ca:
    secret: {name: {{ quote $s.tlsSecret }}, key: {{ quote . }}}
  {{- end }}
{{- end }}
{{- end }}

{{/* The flags and files with which `helm test` uses .listener, as YAML. It gets neither the broker's key nor other passwords. */}}
{{- define "oncelog.testClient" -}}
{{- $s := include "oncelog.security" .root | fromYaml -}}
{{- $listener := index $s.listeners .listener -}}
{{- $test := .root.Values.test -}}
{{- $args := list -}}
sources:
{{- if and $listener.tls $s.caKey }}
  {{- $args = append $args "--ca-file=/run/oncelog/ca.crt" }}
  - secret: {name: {{ quote $s.tlsSecret }}, items: [{key: {{ quote $s.caKey }}, path: ca.crt}]}
{{- else if $listener.tls }}
  {{- $args = append $args "--tls" }}
{{- end }}
{{- if and (ne $listener.clientAuth "none") $test.clientCertSecret }}
  {{- $args = concat $args (list "--cert-file=/run/oncelog/tls.crt" "--key-file=/run/oncelog/tls.key") }}
  - secret: {name: {{ quote $test.clientCertSecret }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
{{- else if eq $listener.clientAuth "required" }}
  {{- fail "helm test needs a client certificate: set test.clientCertSecret, or test.enabled to false" }}
{{- end }}
{{- if $listener.sasl }}
  {{- $user := $test.user | default ($s.acl.superUsers | default (list "") | first | trimPrefix "User:") }}
  {{- if or (eq $listener.mechanism "OAUTHBEARER") (not (regexMatch "^[-._a-zA-Z0-9]+$" $user)) }}
    {{- fail "helm test needs a user with a password: set test.user to a key of security.users.existingSecret, or test.enabled to false" }}
  {{- end }}
  {{- $args = concat $args (list (print "--user=" $user) (print "--mechanism=" $listener.mechanism) "--password-file=/run/oncelog/password") }}
  - secret: {name: {{ quote $s.usersSecret }}, items: [{key: {{ quote $user }}, path: password}]}
{{- end }}
args: {{ toJson $args }}
{{- end }}

{{/* A Java client's properties for .listener at .address. */}}
{{- define "oncelog.clientProperties" -}}
{{- $s := include "oncelog.security" .root | fromYaml -}}
{{- $listener := index $s.listeners .listener -}}
bootstrap.servers={{ .address }}
security.protocol={{ $listener.protocol }}
{{- if and $listener.tls $s.caKey }}
ssl.truststore.type=PEM
ssl.truststore.location=ca.crt
{{- end }}
{{- if ne $listener.clientAuth "none" }}
# The client's key (PKCS#8) and certificate in one file.
ssl.keystore.type=PEM
ssl.keystore.location=client.pem
{{- end }}
{{- if $listener.sasl }}
sasl.mechanism={{ $listener.mechanism }}
{{- if eq $listener.mechanism "OAUTHBEARER" }}
sasl.oauthbearer.token.endpoint.url=TOKEN_URL
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required clientId="ID" clientSecret="SECRET";
{{- else }}
sasl.jaas.config=org.apache.kafka.common.security.{{ ternary "plain.Plain" "scram.Scram" (eq $listener.mechanism "PLAIN") }}LoginModule required username="USER" password="PASSWORD";
{{- end }}
{{- end }}
{{- end }}
