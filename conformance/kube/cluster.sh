# The checks of `conformance/run kube --cluster`. `run` sources this file.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by `run`

# shellcheck source=../lib/install.sh
source conformance/lib/install.sh
# shellcheck source=../lib/launch.sh
source conformance/lib/launch.sh

# The last commit whose chart has cluster mode with only one replica.
earlier_chart=df591477
wait_for=(--wait --timeout 240s)
slow_ms=240000

# beside COMMAND…: runs it in the background, where helm and kubectl run, until `clean_up`.
beside() {
    # shellcheck disable=SC2016,SC2086 # KUBE_RUN may fork, so the process records its own id
    ${KUBE_RUN:-} bash -c 'echo $$ >>"$0" && exec "$@"' "$work/pids" "$@" &
}

# Starts PostgreSQL with a synchronous standby and SeaweedFS on loopback, relays their ports from KUBE_HOST, and writes
# the Secrets and the values that use them.
# shellcheck disable=SC2154 # set by the servers' script
back_ends() {
    local port
    program_from socat socat
    conformance/back-ends/install
    find_tool back-ends
    beside "$tool" serve --minutes 40 >"$work/servers"
    until_ok 240 grep -q '^# The servers stop' "$work/servers"
    # shellcheck disable=SC1090 # written just now
    source <(sed 's/^export //' "$work/servers")
    while IFS=: read -r _ port; do
        beside socat "TCP-LISTEN:$port,bind=$KUBE_HOST,fork,reuseaddr,nodelay,backlog=64" "TCP:127.0.0.1:$port,nodelay" 2>/dev/null
    done < <(grep -oE '127\.0\.0\.1:[0-9]+' <<<"$ONCELOG_CLUSTER__DATABASE $ONCELOG_CLUSTER__BUCKET_ENDPOINT")
    kubectl create secret generic database --from-literal "url=${ONCELOG_CLUSTER__DATABASE//127.0.0.1/$KUBE_HOST}" >/dev/null
    kubectl create secret generic bucket --from-literal "AWS_ACCESS_KEY_ID=$AWS_ACCESS_KEY_ID" \
        --from-literal "AWS_SECRET_ACCESS_KEY=$AWS_SECRET_ACCESS_KEY" >/dev/null
    cat >"$work/values.yaml" <<YAML
image: {repository: oncelog, pullPolicy: Never, tag: check-a}
cluster:
  enabled: true
  cacheSize: 256Mi
  database: {existingSecret: database}
  bucket: {url: "$ONCELOG_CLUSTER__BUCKET", endpoint: "${ONCELOG_CLUSTER__BUCKET_ENDPOINT/127.0.0.1/$KUBE_HOST}", existingSecret: bucket}
config:
  # New Pods then start from a checkpoint in the bucket, as they do in a cluster that has run for a while.
  cluster: {checkpoint_interval_ms: 10000}
YAML
    cat >"$work/three.yaml" <<YAML
replicas: 3
listeners:
  external:
    enabled: true
    openToAll: true
    service: {type: NodePort}
    perPod: {nodePort: "3001{ordinal}"}
test: {external: true}
YAML
}

in_pod() { kubectl exec "$broker-$1" -- /oncelog "${@:2}"; }
pod_ids() { kubectl get pods -l app.kubernetes.io/component=broker -o 'jsonpath={range .items[*]}{.metadata.uid}{"\n"}{end}'; }

# Prints the ordinal of the leader's Pod.
leader() { in_pod 0 cluster status | awk '$1 == "leader" { print $3 - 1; found = 1 } END { exit !found }'; }

# members COUNT: one broker leads, and all others are warm.
members() {
    in_pod 0 cluster status --json | python3 -c '
import json, sys
members = json.load(sys.stdin)["database"]["members"]
print(", ".join("node %d %s" % (it["node_id"], "leads" if it["is_leader"] else "is " + it["state"]) for it in members))
assert sorted(it["node_id"] for it in members) == list(range(1, int(sys.argv[1]) + 1))
assert sum(it["is_leader"] for it in members) == 1 and all(it["is_leader"] or it["state"] == "warm" for it in members)' "$1"
}

commits() { kubectl logs loop --tail 20 | sed -n 's/^commits: //p' | tail -n 1; }
# The longest time between two commits since the last call.
longest_pause() {
    local known
    known=$(wc -l <"$work/pauses")
    kubectl logs loop | sed -n 's/^pause: //p' >"$work/pauses"
    { echo 0.0 && tail -n "+$((known + 1))" "$work/pauses"; } | sort -n | tail -n 1
}
has_commits() { [ "$(commits)" -ge "$1" ]; }

# goes_on COUNT: that many brokers are members, and the loop commits again.
goes_on() {
    local before
    until_ok 90 members "$1" || true
    before=$(commits)
    until_ok 120 has_commits $((before + 10)) || { echo "the loop does not commit: $(kubectl logs loop --tail 2)" && return 1; }
    echo "$(members "$1"); longest pause $(longest_pause) s"
    members "$1" >/dev/null
}

# step WHAT COUNT COMMAND…: a change under load, after which there are COUNT brokers.
step() {
    timed "$1" "$slow_ms" "${@:3}"
    check "  the loop goes on" goes_on "$2"
}

start_loop() {
    kubectl delete pod loop --ignore-not-found >/dev/null
    : >"$work/pauses"
    client_pod loop loop "$bootstrap" /tmp/until
    until_ok 120 has_commits 10 || wrong "the loop does not run: $(kubectl logs loop --tail 4)"
}

end_loop() {
    kubectl exec loop -- touch /tmp/until || true
    until_ok 240 finished loop || true
    kubectl logs loop | grep -vE '^(commits|pause): ' | tail -n 4
    [ "$(kubectl get pod loop -o 'jsonpath={.status.phase}')" = Succeeded ]
}

rolled_out() { kubectl rollout status "statefulset/$broker" --timeout 240s; }
change() { helm "$@" "${wait_for[@]}" && rolled_out; }
upgrade() { change upgrade "$release" helm/oncelog --reuse-values "$@"; }

# replaces COMMAND…: no Pod from before is left afterwards.
replaces() { pod_ids >"$work/pods" && "$@" && ! pod_ids | grep -xFf "$work/pods"; }
# keeps COMMAND…: every Pod from before is left.
keeps() { pod_ids >"$work/pods" && "$@" && ! grep -vxFf <(pod_ids) "$work/pods"; }

delete_leader() {
    local before
    before=$(leader) && kubectl delete pod "$broker-$before" --wait && until_ok 240 is_ready "$before" &&
        [ "$(leader)" != "$before" ]
}
is_ready() { kubectl wait --for=condition=Ready "pod/$broker-$1" --timeout 5s; }

hand_over() {
    local before
    before=$(leader) && in_pod $(((before + 1) % 3)) cluster handover && [ "$(leader)" != "$before" ]
}

evict() {
    echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$broker-$1\"}}" >"$work/eviction.json"
    kubectl create --raw "/api/v1/namespaces/$namespace/pods/$broker-$1/eviction" -f "$work/eviction.json"
}

# The leader is evicted, as by a drain. Until its Pod is back, the budget protects the others.
evict_two() {
    local first
    first=$(leader) && until_ok 60 evict "$first" || return 1
    ! evict $(((first + 1) % 3)) 2>"$work/second" && grep 'disruption budget' "$work/second" && until_ok 240 is_ready "$first"
}

# tested WORD…: `helm test` passes, and its log has these addresses and steps.
tested() {
    local word
    helm test "$release" --logs --timeout 200s >"$work/test" 2>&1 || { cat "$work/test" && return 1; }
    for word in "$@"; do
        grep -qF "$word" "$work/test" || { echo "it has not tried $word" && return 1; }
    done
    echo "$(grep -c 'read_committed has' "$work/test") committed and read, with $*"
}

each_pod() {
    local ordinal
    for ordinal in 0 1 2; do
        in_pod "$ordinal" topic list | grep kept && in_pod "$ordinal" txn blocked &&
            in_pod "$ordinal" doctor --transaction --timeout-s 60 && forwarded "$ordinal" || return 1
    done
    echo "topic list, txn blocked, doctor and the console"
}

# A ServiceMonitor scrapes every endpoint of the admin Service.
scraped() {
    local pod
    for pod in $(kubectl get endpointslices -l "kubernetes.io/service-name=$broker-admin" -o 'jsonpath={..targetRef.name}'); do
        kubectl get --raw "/api/v1/namespaces/$namespace/pods/$pod:9644/proxy/metrics" | sed -n 's/^oncelog_cluster_node_id //p'
    done | sort | xargs echo node ids | grep -x 'node ids 1 2 3'
}

no_restarts() {
    kubectl get pods -l app.kubernetes.io/component=broker -o 'jsonpath={..containerStatuses[0].restartCount}' | grep -x '0 0 0'
}

# certificate REPLICAS: stands in for cert-manager, and signs a certificate with the names that the chart's Certificate asks for.
certificate() {
    local names key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1)
    names=$(helm template "$release" helm/oncelog --kube-version "$version" -f "$work/values.yaml" \
        --set "replicas=$1,security.tls.certManager.issuerRef.name=ca" --show-only templates/certificate.yaml |
        sed -n '/dnsNames:/,/ipAddresses:/s/^ *- /DNS:/p' | paste -sd,)
    openssl req -x509 "${key[@]}" -subj /CN=ca -keyout "$work/ca.key" -out "$work/ca.crt" &&
        openssl req -x509 "${key[@]}" -subj /CN=brokers -CA "$work/ca.crt" -CAkey "$work/ca.key" -keyout "$work/tls.key" \
            -out "$work/tls.crt" -addext "subjectAltName=$names" -addext basicConstraints=CA:FALSE &&
        kubectl create secret generic tls --from-file "$work/tls.crt,$work/tls.key,$work/ca.crt"
}

secure() {
    certificate 3 && kubectl create secret generic users --from-literal "shop=$(openssl rand -hex 16)" &&
        upgrade --set security.tls.existingSecret=tls,security.users.existingSecret=users,test.user=shop,listeners.external.enabled=false
}

uninstall() {
    helm uninstall "$release" "${wait_for[@]}" && until_ok 120 test_no_pods
}
test_no_pods() { pod_ids >"$work/pods" && [ ! -s "$work/pods" ]; }

# from_readme TEXT [SED]: runs the block of the chart's README that has the text, after the block with its function.
from_readme() {
    local text script=$work/readme.sh
    echo "set -e; cd '$work'" >"$script"
    for text in 'cluster_job() {' "$1"; do
        awk -v text="$text" '/^```/ { if (index(block, text)) { printf "%s", block; exit } block = ""; next } { block = block $0 "\n" }' \
            helm/oncelog/README.md | sed "s|helm/oncelog|$PWD/&|; s/\b\(helm\|kubectl\) /&--namespace $namespace /g; ${2:-}" >>"$script"
    done
    run bash "$script" | grep -E '^(Restored|/claim)'
}

has_problems() {
    local ordinal
    for ordinal in 0 1 2; do
        [ "$(in_pod "$ordinal" healthcheck | grep -c 'refused the user or the password')" = "$1" ] || return 1
    done
}

# The server changes first, so that each broker warns until its Pod has the new Secret.
rotate_secret() {
    local url=${ONCELOG_CLUSTER__DATABASE//127.0.0.1/$KUBE_HOST}
    run psql "$ONCELOG_CLUSTER__DATABASE?target_session_attrs=read-write" -c "ALTER ROLE oncelog PASSWORD 'rotated'" &&
        until_ok 90 has_problems 1 || return 1
    kubectl create secret generic database --from-literal "url=postgres://oncelog:rotated@${url#*@}" --dry-run=client -o yaml |
        kubectl replace -f - && until_ok 180 has_problems 0 && hand_over
}

export_and_restore() {
    local before
    kubectl create -f - >/dev/null <<<'{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "exports"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}'
    timed "an export, by the README" "$slow_ms" from_readme '{export,'
    before=$(date -u +%FT%T.%3NZ)
    check "a mistake" in_pod 0 topic create mistake
    timed "a restore to the time before it, by the README" "$slow_ms" from_readme '{restore,' "s/2026-03-01T12:00:00Z/$before/"
    until_ok 60 members 3 || true
    check "the mistake is gone" lacks_topic mistake
    check "kept through the restore" client kept-restored read "$bootstrap" kept 1000
}
lacks_topic() { in_pod 0 topic list >"$work/topics" && grep kept "$work/topics" && ! grep "$1" "$work/topics"; }

three_replicas() {
    local inside=("$broker-"{0,1,2}".$namespace.svc.cluster.local:9092")
    timed "helm install --wait, three replicas on an empty database" "$slow_ms" \
        change install "$release" helm/oncelog -f "$work/values.yaml" -f "$work/three.yaml"
    until_ok 60 members 3 || true
    check "members" members 3
    check "helm test, inside and through node ports" tested "${inside[@]}" :3001{0,1,2}
    check "kept for later" client keep write "$bootstrap" kept 1000
    check "through each Pod" each_pod
    check "metrics behind the admin Service" scraped
    refused "one address for all" 'the same address' upgrade --set listeners.internal.advertised=kafka.example.com

    start_loop
    step "the leader's Pod is deleted, and another leads" 3 delete_leader
    step "oncelog cluster handover" 3 hand_over
    step "the database's Secret is rotated, and no Pod is replaced" 3 keeps rotate_secret
    check "no container was restarted" no_restarts
    step "helm upgrade replaces every Pod" 3 replaces upgrade --set image.tag=check-b,config.topics.default_partitions=2
    check "no container was restarted" no_restarts
    step "helm rollback replaces every Pod" 3 replaces change rollback "$release" 1
    step "the leader is evicted, and a second eviction is refused" 3 evict_two
    step "four replicas, and no Pod is replaced" 4 keeps upgrade --set replicas=4
    step "three again" 3 upgrade --set replicas=3
    check "loop through all of it" end_loop
    check "kept through all of it" client kept read "$bootstrap" kept 1000
    check "no container was restarted" no_restarts
    export_and_restore

    timed "helm upgrade to TLS and SASL" "$slow_ms" secure
    until_ok 60 members 3 || true
    check "helm test, with the names of the chart's Certificate" tested TLS SASL "${inside[@]}"
    check "helm uninstall" uninstall
}

from_one_replica() {
    git archive "$earlier_chart" helm/oncelog | tar -x -C "$work"
    timed "helm install of the chart of $earlier_chart with $([ -n "$earlier_image" ] && echo its || echo this) broker, one replica" "$slow_ms" \
        change install "$release" "$work/helm/oncelog" -f "$work/values.yaml" --set image.tag=check-earlier
    start_loop
    step "helm upgrade to this chart" 1 upgrade
    step "helm upgrade to this broker and three replicas" 3 replaces upgrade --set replicas=3,image.tag=check-a
    # The manual asks for this step. The earlier broker lists no others, which can hang librdkafka.
    step "helm upgrade to one replica" 1 upgrade --set replicas=1
    step "helm rollback to the earlier release" 1 replaces change rollback "$release" 1
    step "helm upgrade to this broker" 1 replaces upgrade --set image.tag=check-a
    step "helm upgrade to three replicas" 3 replaces upgrade --set replicas=3
    check "loop through all of it" end_loop
    check "kept since the first release" client kept-again read "$bootstrap" kept 1000
}

several_brokers() {
    back_ends
    three_replicas
    from_one_replica
}
