# A broker without persistence, for application tests.
persistence:
  enabled: false
config:
  durability: relaxed
  topics:
    default_partitions: 4
    retention_bytes: 1073741824
  groups:
    min_session_timeout_ms: 1000
  log:
    format: json
console:
  enabled: false
podDisruptionBudget:
  enabled: false
serviceAccount:
  create: false
test:
  enabled: false
