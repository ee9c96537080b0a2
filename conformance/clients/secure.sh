# The broker and the client environment of `run --secure`. Uses `here`, `dir`, `broker` and `brokers` of `run`.
# shellcheck shell=bash disable=SC2154

needs_security() {
    [ "$1" = security ] || [ "$1" = snippets ]
}

# application_acls USER PATTERN: for an application that also manages its own topics and groups.
application_acls() {
    echo "allow $1 Read,Write,Create,Delete,Alter,AlterConfigs topic $2"
    echo "allow $1 Read,Delete,AlterConfigs group $2"
    echo "allow $1 Write transactional-id $2"
}

# A client whose names have a common prefix is held to that prefix. Only operators' scenarios get rights on the cluster.
acls_of() {
    case $1 in
    security)
        local user
        for user in app service client; do
            application_acls "$user" "$user-*"
        done
        ;;
    aiokafka | confluent-js | franz-go | kafkajs | librdkafka | rdkafka | sarama) application_acls app "$1-*" ;;
    *) application_acls app '*' ;;
    esac
    case $1 in
    franz-go | java | kafka-tools) echo "allow app Describe,DescribeConfigs,ClusterAction cluster" ;;
    esac
}

# listener NAME PROTOCOL ADDRESS
listener() {
    printf 'listeners.%s.%s = "%s"\n' "$1" protocol "$2" "$1" bind "$3" "$1" advertised "$3"
}

# What the client `security` needs besides: a second CA, a token issuer's key, a listener for mTLS and short sessions.
settings_of_security() {
    local modulus
    "$broker" dev-certs --data-dir second > /dev/null
    cat second/certs/ca.crt >> "$TLS_CA"
    openssl genpkey -quiet -algorithm RSA -out issuer.key
    modulus=$(openssl rsa -in issuer.key -noout -modulus | cut -d = -f 2 | basenc -d --base16 | basenc -w 0 --base64url | tr -d =)
    printf '{"keys":[{"kty":"RSA","kid":"conformance","e":"AQAB","n":"%s"}]}' "$modulus" > jwks.json
    listener mtls SSL "$BOOTSTRAP_MTLS"
    cat <<END
listeners.mtls.tls.client_auth = "required"
listeners.mtls.tls.client_ca_file = "$SECURE_DIR/first/certs/ca.crt"
listeners.mtls.tls.principal_rules = 'RULE:^CN=([^,]+).*\$/\$1/'
sasl.max_reauth_ms = 5000
sasl.oauth = { jwks = "$SECURE_DIR/jwks.json", issuer = "conformance", audience = "oncelog" }
END
}

# Makes the certificates in SECURE_DIR and prints the broker's settings.
settings_of() (
    cd "$SECURE_DIR" || exit
    "$broker" dev-certs --data-dir first > /dev/null
    ln -s first/certs current
    cp current/ca.crt "$TLS_CA"
    cat <<END
users = ["admin:$SASL_PASSWORD", "app:$SASL_PASSWORD", "copier:$SASL_PASSWORD"]
acls = [$(acls_of "$1" | sed 's/.*/"&",/')]
acl = { enabled = true, super_users = ["User:admin"] }
tls = { cert_file = "$SECURE_DIR/current/server.crt", key_file = "$SECURE_DIR/current/server.key" }
listeners.external.protocol = "SASL_SSL"
END
    case $1 in
    security) settings_of_security ;;
    kgo-suite) listener scram SASL_PLAINTEXT "$BOOTSTRAP_SASL_PLAINTEXT" ;; # its two SCRAM tests cannot use TLS
    esac
)

# secure_cluster NAME: adds to `brokers` what three brokers cannot share in oncelog.toml.
secure_cluster() {
    case $1 in
    security) brokers+=(--listener mtls=BOOTSTRAP_MTLS) ;;
    kgo-suite) brokers+=(--listener scram=BOOTSTRAP_SASL_PLAINTEXT) ;;
    snippets)
        # Each broker would make a CA of its own, so they get one certificate, where the page's clients look for it.
        "$broker" dev-certs --data-dir "$dir/$1.data" > /dev/null
        brokers+=(--set tls.dev_certs=false)
        brokers+=(--set "tls.cert_file=$dir/$1.data/certs/server.crt" --set "tls.key_file=$dir/$1.data/certs/server.key")
        ;;
    esac
}

# prepare_security NAME: writes oncelog.toml into the broker's working directory and exports what the client needs.
prepare_security() {
    SECURE_DIR=$(mktemp -d "$dir/$1.XXXXXX")
    export SECURE_DIR
    if [ "$1" = snippets ]; then
        BOOTSTRAP=${BOOTSTRAP:-localhost:9092} "$here/snippets/extract" "Set it up in five minutes" toml > "$dir/oncelog.toml"
        ln -s "$dir/$1.data" "$SECURE_DIR/data"
        ln -s "$(command -v "$broker")" "$SECURE_DIR/oncelog"
        return
    fi
    SASL_PASSWORD=$(openssl rand -hex 16)
    local port
    reserve_port port 2
    BOOTSTRAP_MTLS=127.0.0.1:$port
    BOOTSTRAP_SASL_PLAINTEXT=127.0.0.1:$((port + 1))
    export SASL_USER=app SASL_PASSWORD BOOTSTRAP_MTLS BOOTSTRAP_SASL_PLAINTEXT
    export TLS_CA=$SECURE_DIR/ca.crt JAVA_PROPERTIES=$SECURE_DIR/client.properties
    settings_of "$1" > "$dir/oncelog.toml"
    cat > "$JAVA_PROPERTIES" <<END
security.protocol=SASL_SSL
ssl.truststore.type=PEM
ssl.truststore.location=$TLS_CA
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="$SASL_USER" password="$SASL_PASSWORD";
END
}
