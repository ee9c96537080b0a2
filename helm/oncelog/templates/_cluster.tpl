{{/*
The validated values of cluster mode as YAML, which is empty for a single node. Defaults are repeated here because
`helm upgrade --reuse-values` ignores new defaults.
*/}}
{{- define "oncelog.cluster" -}}
{{- $given := .Values.cluster | default dict -}}
{{- $database := $given.database | default dict -}}
{{- $bucket := $given.bucket | default dict -}}
{{- $config := dig "cluster" dict (.Values.config | default dict) -}}
{{- if not $given.enabled -}}
  {{- if or $database.existingSecret $bucket.url $config }}
    {{- fail "cluster.database, cluster.bucket and config.cluster would have no effect: set cluster.enabled, or remove them" }}
  {{- end }}
  {{- if include "oncelog.several" . }}
    {{- fail "replicas above 1 needs cluster.enabled, because single nodes do not share their data: install a new release in cluster mode, or keep one replica" }}
  {{- end }}
{{- else -}}
{{- $credentials := $bucket.credentials | default "keys" -}}
{{- $isFolder := hasPrefix "file://" ($bucket.url | default "") -}}
{{- $size := $given.cacheSize | default "4Gi" -}}
{{- $cacheMi := mul (regexFind "^[0-9]+" $size | atoi) (ternary 1024 1 (hasSuffix "Gi" $size)) -}}
{{- if not $database.existingSecret }}
  {{- fail "cluster.enabled needs cluster.database.existingSecret, a Secret that holds the PostgreSQL URL" }}
{{- end }}
{{- if not $bucket.url }}
  {{- fail "cluster.enabled needs cluster.bucket.url, such as s3://NAME/PREFIX" }}
{{- end }}
{{- if $isFolder }}
  {{- $mount := dict "mountPath" "" }}
  {{- range .Values.extraVolumeMounts }}
    {{- $holdsFolder := hasPrefix (printf "file://%s/" (trimSuffix "/" .mountPath)) (print $bucket.url "/") }}
    {{- if and $holdsFolder (gt (len .mountPath) (len $mount.mountPath)) }}{{ $mount = . }}{{ end }}
  {{- end }}
  {{- range .Values.extraVolumes }}
    {{- if and (include "oncelog.several" $) (eq .name ($mount.name | default "")) (or (hasKey . "emptyDir") (hasKey . "ephemeral")) }}
      {{- fail (printf "each Pod would have a bucket of its own in the volume %s: use a volume that all Pods share, or S3" .name) }}
    {{- end }}
  {{- end }}
  {{- if not $mount.name }}
    {{- fail "the directory in cluster.bucket.url would be deleted with the Pod: mount a volume there with extraVolumes and extraVolumeMounts" }}
  {{- end }}
{{- else if and (eq $credentials "keys") (not $bucket.existingSecret) }}
  {{- fail "the bucket needs keys: set cluster.bucket.existingSecret, or cluster.bucket.credentials to web-identity or instance" }}
{{- end }}
{{- if and $bucket.existingSecret (ne $credentials "keys") }}
  {{- fail (printf "cluster.bucket.existingSecret would not be used with cluster.bucket.credentials %s: remove one of them" $credentials) }}
{{- end }}
{{- if and $bucket.roleArn (ne $credentials "web-identity") }}
  {{- fail "cluster.bucket.roleArn needs cluster.bucket.credentials: web-identity" }}
{{- end }}
{{- $account := .Values.serviceAccount }}
{{- $hasRole := ternary (hasKey ($account.annotations | default dict) "eks.amazonaws.com/role-arn") (not (empty $account.name)) $account.create }}
{{- if and (eq $credentials "web-identity") (not (or $bucket.roleArn $hasRole)) }}
  {{- fail "web-identity needs a role: set cluster.bucket.roleArn, or use a service account with the annotation eks.amazonaws.com/role-arn" }}
{{- end }}
{{- if .Values.persistence.existingClaim }}
  {{- fail "cluster mode has only a cache on its disk, and does not read a single node's data: remove persistence.existingClaim" }}
{{- end }}
{{- if eq (dig "durability" "" (.Values.config | default dict)) "relaxed" }}
  {{- fail "config.durability: relaxed is not available with cluster.enabled: remove it" }}
{{- end }}
{{- if lt $cacheMi 32 }}
  {{- fail "cluster.cacheSize must be at least 32Mi" }}
{{- end }}
{{- if ge (include "oncelog.bytes" ($config.journal_bytes | default 0) | int64) (mul $cacheMi 1048576) }}
  {{- fail "cluster.cacheSize must be larger than config.cluster.journal_bytes, because the cache holds all that the bucket lacks" }}
{{- end }}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.egress) (not $given.egress) }}
  {{- fail "the NetworkPolicy would cut the broker off from its database and its bucket: allow them in cluster.egress" }}
{{- end }}
settings:
  database_file: /run/oncelog/database/url
  database_password_file: {{ if $database.passwordSecret }}/run/oncelog/database-password/password{{ end }}
  database_ca_file: {{ if $database.caSecret }}/run/oncelog/database-ca/ca.crt{{ end }}
  database_replication: {{ $database.replication | default "standby" }}
  bucket: {{ quote $bucket.url }}
  bucket_endpoint: {{ with $bucket.endpoint }}{{ quote . }}{{ end }}
  bucket_region: {{ with $bucket.region }}{{ quote . }}{{ end }}
  bucket_credentials: {{ $credentials }}
  cache_bytes: {{ mul $cacheMi 1048576 | quote }}
{{- if include "oncelog.several" . }}
{{- $port := include "oncelog.tunnelPort" . }}
  node_id: ordinal
  bind: 0.0.0.0:{{ $port }}
  advertised: "{pod_ip}:{{ $port }}"
tunnelPort: {{ $port }}
{{- end }}
{{- /* `oncelog cluster restore` fills a second cache in the same volume, and each has copies of meta.db besides. */}}
volumeSize: {{ add (mul 2 $cacheMi) 1024 }}Mi
secrets:
  database: {secretName: {{ quote $database.existingSecret }}, items: [{key: {{ $database.key | default "url" | quote }}, path: url}]}
  {{- with $database.caSecret }}
  database-ca: {secretName: {{ quote . }}, items: [{key: {{ $database.caKey | default "ca.crt" | quote }}, path: ca.crt}]}
  {{- end }}
  {{- with $database.passwordSecret }}
  database-password: {secretName: {{ quote . }}, items: [{key: {{ $database.passwordKey | default "password" | quote }}, path: password}]}
  {{- end }}
  {{- with $bucket.existingSecret }}
  bucket-keys:
    secretName: {{ quote . }}
    items:
      - {key: {{ $bucket.accessKeyIdKey | default "AWS_ACCESS_KEY_ID" | quote }}, path: id}
      - {key: {{ $bucket.secretAccessKeyKey | default "AWS_SECRET_ACCESS_KEY" | quote }}, path: secret}
  {{- end }}
  {{- with $bucket.caSecret }}
  bucket-ca: {secretName: {{ quote . }}, items: [{key: {{ $bucket.caKey | default "ca.crt" | quote }}, path: ca.crt}]}
  {{- end }}
env:
  {{- $zoneLabel := "topology.kubernetes.io/zone" }}
  {{- $rackLabel := dig "rackLabel" $zoneLabel $given }}
  {{- $hasRack := $config.rack }}
  {{- range .Values.extraEnv }}
    {{- $hasRack = or $hasRack (regexMatch "(CLUSTER__|BROKER_)RACK$" .name) }}
  {{- end }}
  {{- if and $given.rack $hasRack }}
    {{- fail "cluster.rack would compete with the rack in config.cluster or extraEnv: remove one of them" }}
  {{- else if $given.rack }}
  - {name: ONCELOG_CLUSTER__RACK, value: {{ quote $given.rack }}}
  {{- else if and $rackLabel (include "oncelog.several" .) (not $hasRack) (or (not .Values.extraEnvFrom) (ne $rackLabel $zoneLabel)) }}
  # The broker ignores the empty value that a missing label gives.
  - {name: ONCELOG_CLUSTER__RACK, valueFrom: {fieldRef: {fieldPath: {{ printf "metadata.labels['%s']" $rackLabel | quote }}}}}
  {{- end }}
  {{- with $bucket.existingSecret }}
  - {name: AWS_ACCESS_KEY_ID_FILE, value: /run/oncelog/bucket-keys/id}
  - {name: AWS_SECRET_ACCESS_KEY_FILE, value: /run/oncelog/bucket-keys/secret}
  {{- end }}
  {{- with $bucket.roleArn }}
  - {name: AWS_ROLE_ARN, value: {{ quote . }}}
  - {name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /run/oncelog/web-identity/token}
  {{- end }}
  {{- if $bucket.caSecret }}
  - {name: AWS_CA_BUNDLE, value: /run/oncelog/bucket-ca/ca.crt}
  {{- end }}
tokenAudience: {{ if $bucket.roleArn }}{{ $bucket.audience | default "sts.amazonaws.com" | quote }}{{ end }}
egress: {{ toJson $given.egress }}
{{- end }}
{{- end }}
