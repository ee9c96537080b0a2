# A database for ci/cloudnativepg-values.yaml, for CloudNativePG 1.28 or later. Apply it in the release's namespace. It is
# not part of the release, so `helm uninstall` leaves it alone.
#
# The operator creates the Secrets orders-db-app, with the URL, and orders-db-ca.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: orders-db
spec:
  # With two standbys, commits go on while one is away.
  instances: 3
  bootstrap:
    initdb: {database: oncelog, owner: oncelog}
  postgresql:
    synchronous:
      method: any
      number: 1
      # Without a standby, commits wait instead of becoming asynchronous.
      dataDurability: required
      # A standby is promoted only if it is known to have every commit.
      failoverQuorum: true
    parameters:
      # Every commit waits while PostgreSQL creates a file of its log instead of reusing one.
      min_wal_size: 2GB
      max_wal_size: 4GB
      # The log is kept for an instance that is away, but only up to this size. One that returns later must be created
      # again, by deleting its Pod and its volume claim.
      max_slot_wal_keep_size: 8GB
      # Parameters hold records and credentials.
      log_parameter_max_length: "0"
  primaryUpdateMethod: switchover
  storage:
    # Room for the journal, which is 2 GiB at most with the chart's default cache, and for the write-ahead log.
    size: 20Gi
