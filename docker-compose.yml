# Runs oncelog with a preconfigured Prometheus and Grafana. All ports are published on loopback only.
#
#   docker compose up --wait                      broker at localhost:9092, its console at http://localhost:9645,
#                                                 Grafana at http://localhost:3000
#   docker compose --profile demo up --wait       and a load that commits, aborts, hangs, is fenced and loses an order
#   ONCELOG_CONSOLE__SCHEMA_REGISTRY=http://registry:8080/apis/ccompat/v7 docker compose --profile registry up --wait
#                                                 and a schema registry at http://localhost:8081/apis/ccompat/v7
#   docker compose --profile secure up --wait     and a second broker at localhost:9093, with TLS, users and ACLs
#   docker compose --profile cluster up --wait    and three brokers in cluster mode at localhost:9094 to 9096, on PostgreSQL and S3
#   OTEL_EXPORTER_OTLP_ENDPOINT=http://jaeger:4318 docker compose --profile tracing up --wait
#                                                 and traces, at http://localhost:16686
#   compose/oncelog txn blocked                   runs any command of oncelog beside the broker
#
# Clients on this machine use localhost:9092, clients in this network oncelog:29092. docs/reference/containers.md has more.
name: oncelog

services:
  oncelog:
    image: ${ONCELOG_IMAGE:-oncelog:dev}
    build: &build
      context: .
      args:
        # `quick` optimizes the broker, but not the commands and the console. CARGO_PROFILE=release optimizes those too.
        PROFILE: ${CARGO_PROFILE:-quick}
        REVISION: ${ONCELOG_REVISION:-unknown}
    hostname: oncelog
    environment:
      # Clients must be able to reach the advertised address: the published port from the host, the service name from
      # containers.
      ONCELOG_LISTENERS__EXTERNAL__ADVERTISED: localhost:${ONCELOG_PORT:-9092}
      ONCELOG_LISTENERS__INTERNAL__ADVERTISED: oncelog:29092
      # The image's console is read-only by default. Here it is published only on loopback, so it allows changes.
      ONCELOG_CONSOLE__READ_ONLY: ${ONCELOG_CONSOLE__READ_ONLY-false}
      ONCELOG_CONSOLE__SCHEMA_REGISTRY: ${ONCELOG_CONSOLE__SCHEMA_REGISTRY:-}
      ONCELOG_DURABILITY: ${ONCELOG_DURABILITY:-}
      ONCELOG_FAULTS__ENABLED: ${ONCELOG_FAULTS__ENABLED:-}
      ONCELOG_TOPICS__DEFAULT_PARTITIONS: ${ONCELOG_TOPICS__DEFAULT_PARTITIONS:-}
      ONCELOG_TRANSACTIONS__MAX_TIMEOUT_MS: ${ONCELOG_TRANSACTIONS__MAX_TIMEOUT_MS:-}
      OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
    ports:
      - 127.0.0.1:${ONCELOG_PORT:-9092}:9092
      - 127.0.0.1:${ONCELOG_ADMIN_PORT:-9644}:9644
      # The console: ONCELOG_CONSOLE_PORT, or else 9645. A stack that sets ONCELOG_ADMIN_PORT may run beside another one, so
      # it gets a free port of 19600-19645 instead of 9645; `docker compose port oncelog 9645` says which.
      - 127.0.0.1:${ONCELOG_CONSOLE_PORT:-${ONCELOG_ADMIN_PORT:+19600-1}9645}:9645
    volumes:
      - data:/var/lib/oncelog
      - backup:/backup
    # The image has its own health check, which passes when the broker can serve transactions.
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    stop_grace_period: 30s
    restart: unless-stopped

  prometheus:
    image: &prometheus-image prom/prometheus:v3.16.0
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=7d
    ports:
      - 127.0.0.1:${PROMETHEUS_PORT:-9090}:9090
    volumes:
      # With SELinux, a container can read a mounted file only if `z` has labelled it.
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ./helm/oncelog/files/alerts:/etc/prometheus/alerts:ro,z
      - prometheus:/prometheus
      - metrics-token:/run/metrics:ro
    # Prometheus looks up the brokers of the profiles `cluster` and `secure`. Without them, it must not find machines of your domain instead.
    dns_search: .
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9090/-/ready"]
      interval: 2s
      timeout: 3s
      retries: 30
    restart: unless-stopped

  grafana:
    image: grafana/grafana:13.2.3
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /dashboards/transactions.json
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      # The Prometheus data source is a plugin, which would otherwise replace itself at startup.
      GF_PLUGINS_PREINSTALL_AUTO_UPDATE: "false"
      GF_NEWS_NEWS_FEED_ENABLED: "false"
    ports:
      - 127.0.0.1:${GRAFANA_PORT:-3000}:3000
    volumes:
      - ./compose/grafana:/etc/grafana/provisioning:ro,z
      - ./helm/oncelog/files/dashboards:/dashboards:ro,z
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 2s
      timeout: 3s
      retries: 60
    depends_on:
      prometheus:
        condition: service_healthy
    restart: unless-stopped

  demo:
    profiles: [demo]
    image: ${ONCELOG_IMAGE:-oncelog:dev}
    command: [demo, --bootstrap, "oncelog:29092"]
    # The image's health check needs a broker, and this container runs none. Before Compose 5.0.2, `up --wait` fails
    # if a check is disabled.
    healthcheck:
      test: [CMD, /oncelog, --version]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on:
      oncelog:
        condition: service_healthy
    restart: unless-stopped

  # It keeps its schemas in topics of the broker.
  registry:
    profiles: [registry]
    image: apicurio/apicurio-registry:3.3.3
    environment:
      APICURIO_STORAGE_KIND: kafkasql
      APICURIO_KAFKASQL_BOOTSTRAP_SERVERS: oncelog:29092
    ports:
      - 127.0.0.1:${REGISTRY_PORT:-8081}:8080
    healthcheck:
      test: [CMD, curl, -fsS, -o, /dev/null, "http://127.0.0.1:9000/health/ready"]
      interval: 2s
      timeout: 3s
      retries: 90
    depends_on:
      oncelog:
        condition: service_healthy
    restart: unless-stopped

  # A second broker, with its own data. The default passwords are public: set your own before you publish its ports further.
  secure:
    profiles: [secure]
    image: ${ONCELOG_IMAGE:-oncelog:dev-secure}
    build: *build
    hostname: secure
    environment:
      ONCELOG_LISTENERS__EXTERNAL__ADVERTISED: localhost:${ONCELOG_SECURE_PORT:-9093}
      ONCELOG_LISTENERS__EXTERNAL__PROTOCOL: SASL_SSL
      ONCELOG_LISTENERS__INTERNAL__ADVERTISED: secure:29092
      ONCELOG_LISTENERS__INTERNAL__PROTOCOL: SASL_SSL
      # Clients need the CA: docker compose cp secure:/var/lib/oncelog/certs/ca.crt .
      ONCELOG_TLS__DEV_CERTS: "true"
      ONCELOG_USERS: |
        admin:${SECURE_ADMIN_PASSWORD:-admin-secret}
        app:${SECURE_APP_PASSWORD:-app-secret}
      ONCELOG_ACL__ENABLED: "true"
      ONCELOG_ACL__SUPER_USERS: User:admin
      ONCELOG_ACLS: |
        allow app Create,Read,Write topic app-*
        allow app Read group app-*
        allow app Write transactional-id app-*
      ONCELOG_ADMIN__METRICS_TOKEN_FILE: /run/metrics/token
      # The console and the admin port take passwords over plain HTTP, because they are published on loopback only. Before
      # you publish them further, put a proxy with TLS in front, or replace this with admin.tls and console.tls.
      ONCELOG_ADMIN__TLS_PROXY: "true"
      # For commands in the container, such as `docker compose exec secure /oncelog acl list --bootstrap secure:29092`.
      ONCELOG_CLIENT_CA_FILE: /var/lib/oncelog/certs/ca.crt
      ONCELOG_CLIENT_USER: admin
      ONCELOG_CLIENT_PASSWORD: ${SECURE_ADMIN_PASSWORD:-admin-secret}
    ports:
      - 127.0.0.1:${ONCELOG_SECURE_PORT:-9093}:9092
      - 127.0.0.1:${ONCELOG_SECURE_ADMIN_PORT:-9646}:9644
      - 127.0.0.1:${ONCELOG_SECURE_CONSOLE_PORT:-9647}:9645
    volumes:
      - secure:/var/lib/oncelog
      - secure-backup:/backup
      - metrics-token:/run/metrics:ro
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on:
      metrics-token:
        condition: service_completed_successfully
    stop_grace_period: 30s
    restart: unless-stopped

  # Generates the token with which Prometheus scrapes `secure`, once. Only the broker's user and Prometheus's group can read
  # it. This image is here anyway, and has a shell.
  metrics-token:
    profiles: [secure]
    image: *prometheus-image
    user: root
    entrypoint:
      - /bin/sh
      - -ec
      - |
        cd /run/metrics
        if [ -s token ]; then exit; fi
        umask 337
        rm -f new
        head -c 24 /dev/urandom | base64 >new
        chown 65532:65534 new
        mv new token
    volumes:
      - metrics-token:/run/metrics
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    cap_add: [CHOWN]
    security_opt: ["no-new-privileges:true"]

  # Three brokers in cluster mode, which reach each other at their host names. They have no volumes: their records are in the
  # services postgres and seaweedfs. This is a trial, because both have one copy of their data, on this machine. The default
  # password and keys are public.
  cluster: &cluster-broker
    profiles: [cluster]
    image: ${ONCELOG_IMAGE:-oncelog:dev-cluster}
    build: *build
    hostname: cluster
    environment: &cluster-settings
      # This one has the default node id, 1.
      ONCELOG_LISTENERS__EXTERNAL__ADVERTISED: localhost:${ONCELOG_CLUSTER_PORT:-9094}
      ONCELOG_LISTENERS__INTERNAL__ADVERTISED: cluster:29092
      ONCELOG_CONSOLE__READ_ONLY: ${ONCELOG_CONSOLE__READ_ONLY-false}
      ONCELOG_CLUSTER__DATABASE: postgres://oncelog:${CLUSTER_DATABASE_PASSWORD:-database-secret}@postgres/oncelog
      # The database has no standby. In production, give it a synchronous one and remove this line.
      ONCELOG_CLUSTER__DATABASE_REPLICATION: none
      ONCELOG_CLUSTER__BUCKET: s3://oncelog/trial
      ONCELOG_CLUSTER__BUCKET_ENDPOINT: http://seaweedfs:8333
      ONCELOG_CLUSTER__CACHE_BYTES: "1073741824"
      <<: &bucket-keys
        AWS_ACCESS_KEY_ID: oncelog
        AWS_SECRET_ACCESS_KEY: ${CLUSTER_BUCKET_SECRET:-bucket-secret}
    ports:
      - 127.0.0.1:${ONCELOG_CLUSTER_PORT:-9094}:9092
      - 127.0.0.1:${ONCELOG_CLUSTER_ADMIN_PORT:-9648}:9644
      - 127.0.0.1:${ONCELOG_CLUSTER_CONSOLE_PORT:-9649}:9645
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    depends_on:
      postgres:
        condition: service_healthy
      seaweedfs:
        condition: service_healthy
    stop_grace_period: 30s
    restart: unless-stopped

  cluster-2:
    <<: *cluster-broker
    image: ${ONCELOG_IMAGE:-oncelog:dev-cluster-2}
    hostname: cluster-2
    environment:
      <<: *cluster-settings
      ONCELOG_CLUSTER__NODE_ID: "2"
      ONCELOG_LISTENERS__EXTERNAL__ADVERTISED: localhost:${ONCELOG_CLUSTER_2_PORT:-9095}
      ONCELOG_LISTENERS__INTERNAL__ADVERTISED: cluster-2:29092
    ports:
      - 127.0.0.1:${ONCELOG_CLUSTER_2_PORT:-9095}:9092
      - 127.0.0.1:${ONCELOG_CLUSTER_2_ADMIN_PORT:-9650}:9644
      - 127.0.0.1:${ONCELOG_CLUSTER_2_CONSOLE_PORT:-9651}:9645

  cluster-3:
    <<: *cluster-broker
    image: ${ONCELOG_IMAGE:-oncelog:dev-cluster-3}
    hostname: cluster-3
    environment:
      <<: *cluster-settings
      ONCELOG_CLUSTER__NODE_ID: "3"
      ONCELOG_LISTENERS__EXTERNAL__ADVERTISED: localhost:${ONCELOG_CLUSTER_3_PORT:-9096}
      ONCELOG_LISTENERS__INTERNAL__ADVERTISED: cluster-3:29092
    ports:
      - 127.0.0.1:${ONCELOG_CLUSTER_3_PORT:-9096}:9092
      - 127.0.0.1:${ONCELOG_CLUSTER_3_ADMIN_PORT:-9652}:9644
      - 127.0.0.1:${ONCELOG_CLUSTER_3_CONSOLE_PORT:-9653}:9645

  postgres:
    profiles: [cluster]
    image: postgres:17.6-bookworm
    environment:
      POSTGRES_USER: oncelog
      POSTGRES_PASSWORD: ${CLUSTER_DATABASE_PASSWORD:-database-secret}
      POSTGRES_DB: oncelog
    volumes:
      - postgres:/var/lib/postgresql/data
    healthcheck:
      # Over TCP, because the server that creates the database on the first startup listens only on its Unix socket.
      test: [CMD, pg_isready, --host=127.0.0.1, --username=oncelog]
      interval: 2s
      timeout: 3s
      retries: 60
    restart: unless-stopped

  seaweedfs:
    profiles: [cluster]
    image: chrislusf/seaweedfs:4.18
    # The image's script would add flags of its own.
    entrypoint: [weed]
    command:
      - -logtostderr
      - server
      - -dir=/data
      - -master.telemetry=false
      - -master.peers=none
      - -master.volumeSizeLimitMB=256
      - -volume.max=200
      - -volume.minFreeSpace=1GiB
      - -volume.preStopSeconds=0
      - -filer
      - -s3
      - -s3.port.iceberg=0
      # Only S3 asks for keys, so the other parts stay on the container's loopback.
      - -ip=127.0.0.1
      - -ip.bind=127.0.0.1
      - -s3.ip.bind=0.0.0.0
    environment: *bucket-keys
    volumes:
      - seaweedfs:/data
    healthcheck:
      # This also creates the bucket if it is missing.
      test:
        - CMD-SHELL
        - >-
          wget -q -O /dev/null http://127.0.0.1:8333/healthz &&
          { wget -q -O /dev/null http://127.0.0.1:8888/buckets/oncelog/ ||
          { echo s3.bucket.create -name oncelog | weed shell -master=127.0.0.1:9333; false; }; }
      interval: 2s
      timeout: 30s
      retries: 60
    restart: unless-stopped

  jaeger:
    profiles: [tracing]
    image: jaegertracing/jaeger:2.13.0
    environment:
      JAEGER_LISTEN_HOST: 0.0.0.0
    ports:
      - 127.0.0.1:${JAEGER_PORT:-16686}:16686
    restart: unless-stopped

volumes:
  data:
  backup:
  secure:
  secure-backup:
  metrics-token:
  postgres:
  seaweedfs:
  prometheus:
