# The checks of `conformance/run kube --relay`. `run` sources this file, after cluster.sh and secured.sh.
# shellcheck shell=bash
# shellcheck disable=SC2154 # set by those three

relay_image() {
    docker build --quiet -t oncelog-relay:check - >/dev/null <<'END'
FROM debian:bookworm-slim
RUN apt-get update && apt-get install -y --no-install-recommends haproxy
STOPSIGNAL SIGUSR1
END
    docker save oncelog-relay:check -o "$work/relay.tar"
    # shellcheck disable=SC2086 # word splitting is intended
    $KUBE_LOAD "$work/relay.tar" >/dev/null
}

# The client's Pods take their settings from this Secret.
client_secret() {
    local settings
    settings=$(kubectl get secret users -o 'jsonpath={.data.admin}' | base64 -d | python3 -c '
import json, sys
login = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "admin", "sasl.password": sys.stdin.read()}
print(json.dumps(login | {"security.protocol": "SASL_SSL", "ssl.ca.pem": open(sys.argv[1]).read()}))' "$work/ca.crt")
    kubectl create secret generic client --from-literal "CLIENT_SETTINGS=$settings" >/dev/null
}

pod_ip() { kubectl get pod "$1" -o 'jsonpath={.status.podIP}'; }

# drop_rules -I|-D ADDRESS: inserts or deletes the node's rules that drop all packets of a Pod.
drop_rules() {
    run iptables "$1" FORWARD -s "$2" -j DROP && run iptables "$1" FORWARD -d "$2" -j DROP &&
        run iptables "$1" INPUT -s "$2" -j DROP && run iptables "$1" OUTPUT -d "$2" -j DROP
}

times_followed() { kubectl logs "$1" | grep -c 'serving clients as a follower' || true; }
has_followed_again() { [ "$(times_followed "$1")" -gt "$2" ]; }

survives_silence() {
    local pod address pause followed has_failed=''
    pod=$broker-$(leader) && address=$(pod_ip "$pod") && followed=$(times_followed "$pod") || return 1
    longest_pause >/dev/null && drop_rules -I "$address" || return 1
    until_ok 40 has_commits $(($(commits) + 100)) || has_failed=1
    pause=$(longest_pause)
    drop_rules -D "$address"
    # It learns only now that it no longer leads, and starts over.
    until_ok 90 has_followed_again "$pod" "$followed" || has_failed=1
    echo "the longest pause was $pause s"
    [ -z "$has_failed" ] && [ "${pause%.*}" -ge 1 ] && [ "${pause%.*}" -lt 10 ]
}

# The last transaction has begun after the relay came, and the relay has another address than the client.
history_has_client() {
    in_pod 0 txn history --json --limit 1 | tee "$work/history" | grep -owF "$(pod_ip loop)" ||
        { cat "$work/history" && return 1; }
}

restart_relay() {
    kubectl rollout restart "daemonset/$broker-relay" && kubectl rollout status "daemonset/$broker-relay" --timeout 120s
}

relayed_release() {
    relay_image
    secured_values 4
    client_secret
    cat >>"$work/values.yaml" <<YAML
networkPolicy: {enabled: true, egress: [{to: [{ipBlock: {cidr: $KUBE_HOST/32}}]}], clients: [{podSelector: {}}]}
relay: {image: "oncelog-relay:check"}
YAML
    timed "helm install without the relay" "$slow_ms" change install "$release" helm/oncelog "${secured[@]}" --set security.tls.admin=true
    start_loop
    step "helm upgrade turns the relay on" 3 replaces upgrade --set relay.enabled=true
    check "helm test" tested TLS SASL
    check "the leader's packets are dropped" survives_silence
    check "  it joins again" goes_on 3
    check "the history has the client's address" history_has_client
    step "the relay restarts" 3 keeps restart_relay
    step "four replicas" 4 keeps upgrade --set replicas=4
    check "  helm test" tested "$broker-3."
    step "one replica" 1 upgrade --set replicas=1
    step "three again" 3 upgrade --set replicas=3
    step "helm upgrade turns the relay off" 3 replaces upgrade --set relay.enabled=false
    check "loop through all of it" end_loop
}
