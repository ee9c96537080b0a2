# The checks of `conformance/run kube --secured`. `run` sources this file, after cluster.sh.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by `run` and cluster.sh

# shellcheck source=../lib/releases.sh
source conformance/lib/releases.sh

as_admin=(--bootstrap "$bootstrap" --ca-file /run/oncelog/tls/ca.crt --user admin --password-file /run/oncelog/passwords/admin)

# secured_values [MOST]: the certificate has the names of that many replicas.
secured_values() {
    replicas=1
    if [ -n "$cluster" ]; then
        replicas=3
        back_ends
    else
        echo 'image: {repository: oncelog, pullPolicy: Never, tag: check-a}' >"$work/values.yaml"
    fi
    cat >>"$work/values.yaml" <<YAML
replicas: $replicas
persistence: {size: 1Gi}
security:
  users: {existingSecret: users}
  acl: {enabled: true, superUsers: ["User:admin"]}
YAML
    certificate "${1:-$replicas}" >/dev/null 2>&1
    kubectl create secret generic users --from-literal "admin=$(openssl rand -hex 16)" >/dev/null
    secured=(-f "$work/values.yaml" --set security.tls.existingSecret=tls)
}

pod_ips() { kubectl get pods -l app.kubernetes.io/component=broker -o 'jsonpath={range .items[*]}{.status.podIP}{"\n"}{end}'; }

# Prints the token that the release's ServiceMonitor names, as the operator would give it to Prometheus.
monitor_token() {
    local name key
    helm get values "$release" --output yaml >"$work/given.yaml"
    read -r name key < <(helm template "$release" helm/oncelog --kube-version "$version" -f "$work/given.yaml" \
        --set metrics.serviceMonitor.enabled=true --show-only templates/servicemonitor.yaml |
        sed -n 's/.*credentials: {name: "\(.*\)", key: "\(.*\)"}/\1 \2/p')
    kubectl get secret "$name" -o "jsonpath={.data.$key}" | base64 -d
}

# Prints how Prometheus's last scrape of each target has ended. It fails until all were tried.
scrapes() {
    run curl -fsS "http://127.0.0.1:$prometheus_port/api/v1/targets" | python3 -c '
import json, sys
targets = json.load(sys.stdin)["data"]["activeTargets"]
assert targets and all(it["health"] != "unknown" for it in targets)
print(", ".join(sorted({(it["scrapePool"] + ": " + it["health"] + " " + it["lastError"]).strip() for it in targets})))'
}

# prometheus_finds PATTERN: a real Prometheus scrapes every broker, with the token in $work/token and without one.
prometheus_finds() {
    local targets pid
    reserve_port prometheus_port
    targets=$(pod_ips | sed 's/.*/"&:9644"/' | paste -sd,)
    cat >"$work/prometheus.yml" <<YAML
global: {scrape_interval: 2s}
scrape_configs:
  - {job_name: token, static_configs: [{targets: [$targets]}], authorization: {credentials_file: "$work/token"}}
  - {job_name: without, static_configs: [{targets: [$targets]}]}
YAML
    beside prometheus --config.file "$work/prometheus.yml" --storage.tsdb.path "$work/tsdb-$prometheus_port" \
        --web.listen-address "127.0.0.1:$prometheus_port" >"$work/prometheus.log" 2>&1
    until_ok 60 scrapes || true
    scrapes >"$work/scrapes" || true
    pid=$(tail -n 1 "$work/pids") && sed -i '$d' "$work/pids" && kill "$pid"
    cat "$work/scrapes" && grep -qx "$1" "$work/scrapes"
}
only_the_token_scrapes() { monitor_token >"$work/token" && prometheus_finds 'token: up, without: down .* 401 .*'; }

token_is_refused() {
    run curl -sS -o /dev/null -w '%{http_code}\n' --oauth2-bearer "$(monitor_token)" "http://$(pod_ips | head -n 1):9644/v1/transactions" |
        grep -x '40[13]'
}

lists_in_each_pod() {
    local ordinal
    for ordinal in $(seq 0 $((replicas - 1))); do in_pod "$ordinal" txn list | grep '^writer' || return 1; done
}

write_record() { echo paid | kubectl exec -i "$broker-0" -- /oncelog produce kept --transactional-id writer "${as_admin[@]}"; }
has_record() { in_pod 0 consume kept "${as_admin[@]}" | grep -x paid; }

keeps_token() {
    local before
    before=$(monitor_token) && "$@" && [ -n "$before" ] && [ "$(monitor_token)" = "$before" ]
}

works_secured() {
    check "  helm test" tested TLS SASL
    check "  the record" has_record
    check "  txn list without flags, in each Pod" lists_in_each_pod
    check "  Prometheus" only_the_token_scrapes
    check "  the token opens nothing else" token_is_refused
}

secured_release() {
    secured_values ""
    git archive "${releases[-1]}" helm/oncelog | tar -x -C "$work"
    timed "helm install of the last release's chart with $([ -n "$earlier_image" ] && echo its || echo this) broker" "$slow_ms" \
        change install "$release" "$work/helm/oncelog" "${secured[@]}" --set image.tag=check-earlier
    check "  a record" write_record
    timed "helm upgrade to this chart and this broker" "$slow_ms" replaces upgrade --set image.tag=check-a
    [ -z "$cluster" ] || check "  oncelog cluster upgrade, in a follower's Pod" in_pod $((($(leader) + 1) % 3)) cluster upgrade
    works_secured
    check "an upgrade that restarts no Pod keeps the token" keeps_token keeps upgrade --set commonLabels.team=shop
    check "so does one that replaces every Pod" keeps_token replaces upgrade --set image.tag=check-b
    check "  Prometheus" only_the_token_scrapes
    kubectl create secret generic own --from-literal "token=$(openssl rand -hex 20)" >/dev/null
    timed "helm upgrade to a Secret of the user's" "$slow_ms" upgrade --set security.metricsToken.existingSecret=own
    check "  Prometheus" only_the_token_scrapes
    check "helm uninstall" uninstall
    kubectl delete persistentvolumeclaims --all >/dev/null
    timed "helm install of this chart" "$slow_ms" change install "$release" helm/oncelog "${secured[@]}"
    [ -n "$cluster" ] || check "  a record" write_record
    works_secured
}
