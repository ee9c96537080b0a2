{{/* Not empty with more than one broker. What only they need depends on this, so that it restarts no lone broker. */}}
{{- define "oncelog.several" -}}
{{- if gt (int .Values.replicas) 1 }}true{{ end }}
{{- end }}

{{/* Fills in the placeholders of .text that are known before the Pod with .ordinal runs. */}}
{{- define "oncelog.ofPod" -}}
{{- $pod := printf "%s-%d" (include "oncelog.fullname" .root) .ordinal -}}
{{- .text | replace "{pod_name}" $pod | replace "{hostname}" $pod | replace "{ordinal}" (toString .ordinal) }}
{{- end }}

{{/* Fails unless .address, the value of .name, differs from Pod to Pod. */}}
{{- define "oncelog.mustDiffer" -}}
{{- if not (regexMatch "\\{(ordinal|pod_name|pod_ip|hostname)\\}" .address) }}
  {{- fail (printf "%s would give all brokers the same address: put {ordinal}, {pod_name} or {pod_ip} in it" .name) }}
{{- end }}
{{- end }}

{{/* The port on which followers reach the leader. The default is repeated here for `helm upgrade --reuse-values`. */}}
{{- define "oncelog.tunnelPort" -}}
{{- $port := dig "port" 9646 (.Values.cluster | default dict) | int -}}
{{- include "oncelog.mustBeFree" (dict "name" "cluster.port" "port" $port "root" . "taken" (dict "service.port" .Values.service.port)) -}}
{{- $port -}}
{{- end }}

{{/* Fails if .port, the value of .name, is used in the Pod, or is among the values in .taken. */}}
{{- define "oncelog.mustBeFree" -}}
{{- $values := .root.Values -}}
{{- $taken := set .taken "admin.port" $values.admin.port -}}
{{- range $name, $listener := $values.listeners }}{{ $_ := set $taken (printf "listeners.%s.port" $name) $listener.port }}{{ end -}}
{{- with include "oncelog.console" .root | fromYaml }}{{ if .runs }}{{ $_ := set $taken "console.port" .port }}{{ end }}{{ end -}}
{{- range $container := concat ($values.extraContainers | default list) ($values.extraInitContainers | default list) -}}
  {{- range $container.ports -}}
    {{- if and (eq (int .containerPort) $.port) (eq (.protocol | default "TCP") "TCP") -}}
      {{- $_ := set $taken (print "the container " $container.name) $.port -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $name, $other := $taken -}}
  {{- if eq (int $other) $.port }}{{ fail (printf "%s has port %d already: set %s to another one" $name $.port $.name) }}{{ end -}}
{{- end -}}
{{- end }}

{{/*
The external address and the external Services of the Pods as YAML, which is empty if one Service serves the only Pod.
The Services stay with one replica or none, because a new load balancer may get another address.
*/}}
{{- define "oncelog.perPod" -}}
{{- $l := .Values.listeners.external -}}
{{- $given := $l.perPod | default dict -}}
{{- if and $l.enabled (or (include "oncelog.several" .) $given.advertised $given.nodePort) -}}
{{- $advertised := $given.advertised -}}
{{- if and (not $advertised) (eq $l.service.type "NodePort") $given.nodePort }}
  {{- $advertised = print "{node_ip}:" $given.nodePort }}
{{- end }}
{{- if not $advertised }}
  {{- fail "each broker needs its own address for clients outside: set listeners.external.perPod.advertised (kafka-{ordinal}.example.com:9094), or service.type NodePort and perPod.nodePort (3010{ordinal})" }}
{{- end }}
{{- include "oncelog.mustDiffer" (dict "name" "listeners.external.perPod.advertised" "address" $advertised) }}
{{- if and $given.nodePort (eq $l.service.type "ClusterIP") }}
  {{- fail "listeners.external.perPod.nodePort needs service.type NodePort or LoadBalancer" }}
{{- end }}
{{- if and (not $given.nodePort) (eq $l.service.type "NodePort") }}
  {{- fail "Kubernetes would pick node ports that the brokers do not advertise: set listeners.external.perPod.nodePort (3010{ordinal})" }}
{{- end }}
{{- /* Annotations may make a load balancer private, so they are inherited. The bootstrap name must not move, though. */}}
{{- $annotations := omit ($l.service.annotations | default dict) "external-dns.alpha.kubernetes.io/hostname" }}
{{- range $key, $value := $given.annotations }}{{ $_ := set $annotations $key $value }}{{ end }}
advertised: {{ quote $advertised }}
services:
{{- range $ordinal := until (max 1 .Values.replicas | int) }}
  {{- $address := include "oncelog.ofPod" (dict "text" $advertised "ordinal" $ordinal "root" $) }}
  {{- $nodePort := include "oncelog.ofPod" (dict "text" ($given.nodePort | default "0") "ordinal" $ordinal "root" $) | atoi }}
  {{- if gt (max $nodePort (regexFind ":[0-9]+$" $address | trimPrefix ":" | atoi)) 65535 }}
    {{- fail (printf "listeners.external.perPod gives Pod %d a port above 65535" $ordinal) }}
  {{- end }}
  {{- if and $nodePort (eq $nodePort (int $l.service.nodePort)) }}
    {{- fail (printf "listeners.external.perPod.nodePort gives Pod %d the port %d, which service.nodePort has already" $ordinal $nodePort) }}
  {{- end }}
  - name: {{ include "oncelog.fullname" $ }}-external-{{ $ordinal }}
    pod: {{ include "oncelog.fullname" $ }}-{{ $ordinal }}
    address: {{ quote $address }}
    nodePort: {{ $nodePort }}
    annotations:
      {{- range $key, $value := $annotations }}
      {{- if or $value (not (hasKey ($given.annotations | default dict) $key)) }}
      {{ quote $key }}: {{ include "oncelog.ofPod" (dict "text" $value "ordinal" $ordinal "root" $) | quote }}
      {{- end }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The Pod's affinity and spread as YAML. Nodes are spread by anti-affinity, because the scheduler ignores all soft spread
constraints on a node without a zone.
*/}}
{{- define "oncelog.placement" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- $spread := .Values.topologySpreadConstraints -}}
{{- if include "oncelog.several" . -}}
  {{- $brokers := dict "matchLabels" (include "oncelog.selector" . | fromYaml) -}}
  {{- if not (hasKey $affinity "podAntiAffinity") -}}
    {{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $brokers) -}}
    {{- $_ := set $affinity "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $term)) -}}
  {{- end -}}
  {{- $zones := dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" $brokers -}}
  {{- $spread = $spread | default (list $zones) -}}
{{- end -}}
affinity: {{ toJson $affinity }}
spread: {{ toJson $spread }}
{{- end }}
