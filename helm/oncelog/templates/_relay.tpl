{{/*
The validated values of the relay as YAML, which is empty without one. Defaults are repeated here because
`helm upgrade --reuse-values` ignores new defaults.
*/}}
{{- define "oncelog.relay" -}}
{{- $given := .Values.relay | default dict -}}
{{- if $given.enabled -}}
{{- if not (include "oncelog.cluster" . | fromYaml) }}
  {{- fail "relay.enabled needs cluster.enabled, because a single node has no broker to turn to" }}
{{- end }}
{{- if .Values.listeners.internal.advertised }}
  {{- fail "clients would pass the relay by: remove listeners.internal.advertised, or relay.enabled" }}
{{- end }}
{{- if and (dig "acl" "enabled" false (.Values.security | default dict)) (not (or .Values.networkPolicy.enabled $given.openToAll)) }}
  {{- fail "any Pod could pose as the relay, and so claim the address that an ACL allows: set networkPolicy.enabled, or relay.openToAll if you guard relay.port yourself" }}
{{- end }}
{{- $port := $given.port | default 9647 | int }}
{{- include "oncelog.mustBeFree" (dict "name" "relay.port" "port" $port "root" . "taken" (dict "cluster.port" (include "oncelog.tunnelPort" .))) }}
port: {{ $port }}
sources: {{ $given.sources | default (list "10.0.0.0/8" "100.64.0.0/10" "172.16.0.0/12" "192.168.0.0/16" "fc00::/7") | join "," | quote }}
image: {{ $given.image | default "docker.io/library/haproxy:3.2" | quote }}
resources: {{ $given.resources | default (dict "requests" (dict "cpu" "100m" "memory" "64Mi") "limits" (dict "memory" "512Mi")) | toJson }}
priorityClassName: {{ $given.priorityClassName | default "" | quote }}
selector: {{ set (include "oncelog.selector" . | fromYaml) "app.kubernetes.io/component" "relay" | toJson }}
ordinals: {{ until (max 1 .Values.replicas | int) | toJson }}
{{- end }}
{{- end }}

{{/* The part of a Service's spec that leads clients to the relay of their node, or to another while that has none. */}}
{{- define "oncelog.toRelay" -}}
trafficDistribution: PreferSameNode
selector:
  {{- toYaml .selector | nindent 2 }}
{{- end }}

{{/* HAProxy's configuration. examples/haproxy.cfg has the reasons for what the two have in common. */}}
{{- define "oncelog.relayConfig" -}}
{{- $relay := include "oncelog.relay" . | fromYaml -}}
{{- $hosts := list -}}
{{- range $relay.ordinals -}}
  {{- $host := include "oncelog.fqdn" (dict "name" (printf "%s-%v-%%s" (include "oncelog.fullname" $) .) "root" $) -}}
  {{- $hosts = append $hosts (dict "direct" (printf $host "direct") "proxy" (printf $host "proxy")) -}}
{{- end -}}
{{- $tls := ternary " check-ssl verify none" "" (eq (include "oncelog.security" . | fromYaml).adminScheme "https") -}}
global
    fd-hard-limit 50000
    nbthread 2
    hard-stop-after 2s

# A Service keeps its address, so an outage of DNS must not take it away.
resolvers cluster
    parse-resolv-conf
    hold nx 1d
    hold other 1d
    hold refused 1d
    hold timeout 1d
    timeout resolve 5s

defaults
    mode tcp
    retries 30
    option redispatch 1
    timeout connect 300ms
    timeout client 1d
    timeout server 1d
    option abortonclose
    default-server resolvers cluster init-addr libc,none

frontend health
    mode http
    bind "${POD_IP}:8404"
    monitor-uri /

backend probes
    option httpchk GET /livez?listening
    {{- range $ordinal, $host := $hosts }}
    server broker-{{ $ordinal }} {{ $host.proxy }}:{{ $.Values.admin.port }} check inter 1s fastinter 100ms downinter 100ms fall 3 rise 1{{ $tls }}
    {{- end }}

# It falls sooner and rises later than the other probe, so a Pod that takes PROXY headers gets no connection without one.
backend ready
    option httpchk GET /readyz
    {{- range $ordinal, $host := $hosts }}
    server broker-{{ $ordinal }} {{ $host.direct }}:{{ $.Values.admin.port }} check inter 1s fall 1 rise 2{{ $tls }}
    {{- end }}

frontend bootstrap
    bind "${POD_IP}:9092"
    tcp-request connection reject if { nbsrv(broker-0) eq 0 }
    {{- range $ordinal, $_ := $hosts }}
    use_backend broker-{{ $ordinal }} if { srv_is_up(ready/broker-{{ $ordinal }}) }
    {{- end }}
    default_backend broker-0
{{- range $own, $_ := $hosts }}

# The first server that is up gets the connection. Those named direct serve until a Pod from before the relay is replaced.
listen broker-{{ $own }}
    bind "${POD_IP}:{{ add 10000 $own }}"
    tcp-request connection reject if { nbsrv(broker-{{ $own }}) eq 0 }
    {{- range $step, $_ := $hosts }}
    {{- $ordinal := mod (add $own $step) (len $hosts) }}
    {{- $host := index $hosts $ordinal }}
    server proxy-{{ $ordinal }} {{ $host.proxy }}:{{ $relay.port }} send-proxy-v2 track probes/broker-{{ $ordinal }} on-marked-down shutdown-sessions {{ if $step }}backup{{ else }}on-marked-up shutdown-backup-sessions{{ end }}
    server direct-{{ $ordinal }} {{ $host.direct }}:{{ $.Values.listeners.internal.port }} track ready/broker-{{ $ordinal }} backup
    {{- end }}
{{- end }}

# The first Pod's Service leads here, and services.yaml says why it has this port.
listen tunnel
    bind "${POD_IP}:9646"
    server own {{ (first $hosts).direct }}:{{ include "oncelog.tunnelPort" . }}
{{ end }}
