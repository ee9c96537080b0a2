//! The schema and every statement.
//!
//! Each transaction is one message, so that a broker that is paused cannot keep one open.

use tokio_postgres::types::Type;

use oncelog_cluster::backend::{FramePosition, FrameRow, MEMBER_MS, READ_BYTES};

pub(super) const SCHEMA_VERSION: i32 = 1;
pub(super) const OLDEST_SERVER: u32 = 14;
/// The server adds up the sizes of this many rows for a read, however few of them fit.
const READ_ROWS: usize = 8_192;
/// The advisory lock of brokers that create the schema: "oncelog" in ASCII.
const CREATION_LOCK: i64 = 0x6f_6e63_656c_6f67;

/// Overrides the defaults of the server and of the role, and returns whether the server is a standby, whether it is
/// read-only, and when it has started.
///
/// Tables that are truncated often have no statistics, so the planner must be told to use their indexes. The TCP settings
/// make the server release the locks of a broker that has vanished. `transaction_timeout` exists from version 17 on.
pub(super) const SET_UP: &str = "
    SET statement_timeout = 0; SET lock_timeout = '2s'; SET idle_session_timeout = 0; SET search_path = pg_catalog;
    SET client_min_messages = warning; SET synchronous_commit = on; SET default_transaction_isolation = 'read committed';
    SET enable_seqscan = off; SET enable_indexscan = on; SET jit = off; SET plan_cache_mode = force_generic_plan;
    SET enable_bitmapscan = off; SET max_parallel_workers_per_gather = 0;
    SET tcp_keepalives_idle = 10; SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 5;
    SET tcp_user_timeout = '20s';
    SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool,
        extract(epoch FROM pg_postmaster_start_time()),
        CASE WHEN current_setting('transaction_timeout', true) <> '0' THEN set_config('transaction_timeout', '0', false) END";

/// One of the journal's three tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Table(i64);

impl Table {
    const ALL: [Self; 3] = [Self(0), Self(1), Self(2)];

    pub(super) fn of_lap(lap: i64) -> Self {
        Self(lap.rem_euclid(3))
    }

    fn next(self) -> Self {
        Self::of_lap(self.0 + 1)
    }

    fn previous(self) -> Self {
        Self::of_lap(self.0 - 1)
    }
}

impl std::fmt::Display for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "oncelog.journal_{}", self.0)
    }
}

/// A statement that a connection prepares at its first use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Query {
    HasSchema,
    Identity,
    Append(Table),
    Read(Table),
    Contains,
    Bounds,
    Renew,
    Roster,
    Withdraw,
    Forget,
    LeaveTrace,
    Halt,
    Facts,
    Stalled,
    Timeline,
    System,
}

impl Query {
    pub(super) fn parameters(self) -> &'static [Type] {
        match self {
            Self::HasSchema
            | Self::Identity
            | Self::Bounds
            | Self::Roster
            | Self::Facts
            | Self::Stalled
            | Self::Timeline
            | Self::System => &[],
            Self::Append(_) => &[Type::INT8, Type::INT8, Type::INT8, Type::INT8, Type::BYTEA],
            Self::Read(_) => &[Type::INT8],
            Self::Contains => &[Type::INT8, Type::INT8],
            Self::Renew => &[Type::INT4, Type::INT8, Type::BYTEA, Type::BOOL],
            Self::Withdraw => &[Type::INT4, Type::INT8],
            Self::Forget => &[Type::INT4],
            Self::LeaveTrace => &[Type::INT4, Type::BYTEA],
            Self::Halt => &[Type::TEXT],
        }
    }

    pub(super) fn text(self) -> String {
        let expiry = format!("now() - interval '{MEMBER_MS} milliseconds'");
        match self {
            Self::HasSchema => "SELECT to_regclass('oncelog.cluster') IS NOT NULL".to_owned(),
            Self::Identity => "SELECT schema_version, id, halted FROM oncelog.cluster".to_owned(),
            // The settings are repeated here because a pooler may have lost those of the session, and they decide what confirms.
            Self::Append(table) => format!(
                "INSERT INTO {table} SELECT number + 1, $3, $4, $5 FROM (TABLE {table} UNION ALL TABLE {}) AS j
                WHERE number = $1 AND writer = $2 ON CONFLICT DO NOTHING
                RETURNING set_config('synchronous_commit', 'on', true), set_config('client_min_messages', 'warning', true)",
                table.previous()
            ),
            // The length of a body is known without reading it.
            Self::Read(table) => format!(
                "SELECT number, writer, lap, body FROM (
                    SELECT *, row_number() OVER so_far AS nth, sum(octet_length(body)) OVER so_far AS bytes FROM {table}
                    WHERE number > $1 WINDOW so_far AS (ORDER BY number ROWS UNBOUNDED PRECEDING)
                    ORDER BY number LIMIT {READ_ROWS}
                ) AS j WHERE nth = 1 OR bytes <= {READ_BYTES} ORDER BY number"
            ),
            Self::Contains => format!("SELECT {}", contains("$1", "$2")),
            Self::Bounds => bounds(),
            // A member's row is renewed every second, so it waits neither for the disk nor for the standby.
            Self::Renew => format!(
                "INSERT INTO oncelog.broker AS old SELECT $1, $2, $3, now() FROM set_config('synchronous_commit', 'off', true)
                ON CONFLICT (node) DO UPDATE SET writer = excluded.writer, body = excluded.body, seen = excluded.seen
                WHERE $4 OR old.writer = excluded.writer OR old.seen <= {expiry}"
            ),
            Self::Roster => format!(
                "SELECT halted, current_setting('synchronous_standby_names') <> '', node, writer, body, seen > {expiry}
                FROM oncelog.cluster LEFT JOIN oncelog.broker ON true ORDER BY node"
            ),
            Self::Withdraw => format!("UPDATE oncelog.broker SET seen = '-infinity' WHERE node = $1 AND writer = $2 {UNAWAITED}"),
            Self::Forget => format!("DELETE FROM oncelog.broker WHERE node = $1 AND seen <= {expiry} {UNAWAITED}"),
            Self::LeaveTrace => format!("UPDATE oncelog.broker SET body = $2 WHERE node = $1 AND seen <= {expiry} {UNAWAITED}"),
            // This writes even if there is a reason already, so that it waits until the standby has that one.
            Self::Halt => "UPDATE oncelog.cluster SET halted = coalesce(halted, $1)".to_owned(),
            Self::Facts => FACTS.to_owned(),
            Self::Stalled => STALLED.to_owned(),
            Self::Timeline => TIMELINE.to_owned(),
            Self::System => "SELECT system_identifier FROM pg_control_system()".to_owned(),
        }
    }
}

/// Nothing depends on the change, so it waits neither for the disk nor for the standby.
const UNAWAITED: &str = "RETURNING set_config('synchronous_commit', 'off', true)";

/// Whether no standby is connected although commits need one, and whether a commit has waited for long. Every role sees that
/// a standby is connected, and the waits of its own sessions.
const STALLED: &str = "
    SELECT current_setting('synchronous_standby_names') <> '' AND NOT EXISTS (SELECT FROM pg_stat_replication),
        EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query_start < now() - interval '2 s')";

/// The name of a WAL file begins with the timeline. The control file shows a new one only after a checkpoint.
const TIMELINE: &str = "SELECT ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int8";

/// Every role may see all of this. A standby has no current position in the WAL, and a slot matters only on the primary.
const FACTS: &str = "
    SELECT NOT pg_is_in_recovery() AS is_primary,
        current_setting('transaction_read_only')::bool AS is_read_only,
        current_setting('synchronous_standby_names') AS synchronous_standby_names,
        (SELECT count(*) FROM pg_stat_replication) AS connected_standbys,
        (SELECT CASE WHEN count(*) = count(sync_state) THEN count(*) FILTER (WHERE sync_state IN ('sync', 'quorum')) END
            FROM pg_stat_replication) AS synchronous_standbys,
        current_setting('fsync')::bool AS has_fsync,
        coalesce((SELECT has_schema_privilege(oid, 'CREATE') FROM pg_namespace WHERE nspname = 'oncelog'),
            has_database_privilege(current_database(), 'CREATE')) AS may_create_schema,
        (SELECT max(age(datfrozenxid))::int8 FROM pg_database) AS transaction_id_age,
        (SELECT slot_name::text FROM pg_replication_slots
            WHERE CASE WHEN NOT pg_is_in_recovery() AND wal_status <> 'lost'
                THEN pg_current_wal_lsn() - restart_lsn > pg_size_bytes(current_setting('max_wal_size')) END
            ORDER BY restart_lsn LIMIT 1) AS holding_slot,
        (SELECT min(slot_name::text) FROM pg_replication_slots WHERE wal_status = 'lost') AS lost_slot,
        current_setting('max_slot_wal_keep_size') = '-1' AND EXISTS (SELECT FROM pg_replication_slots) AS has_unlimited_slots,
        current_setting('log_parameter_max_length') <> '0' AND (current_setting('log_statement') IN ('mod', 'all')
            OR current_setting('log_min_duration_statement') <> '-1' OR current_setting('log_min_duration_sample') <> '-1'
            OR current_setting('log_transaction_sample_rate')::float8 > 0) AS logs_parameters";

/// Returns the server process that answers. A proxy that gives a session its own process once it changes a setting, as
/// Amazon's does, must see one. This one means nothing to the other clients of a pool.
pub(super) const PROCESS: &str = "SET oncelog.session = on; SELECT pg_catalog.pg_backend_pid()";

fn contains(number: &str, writer: &str) -> String {
    let all = Table::ALL.map(|table| format!("TABLE {table}")).join(" UNION ALL ");
    format!("EXISTS (SELECT FROM ({all}) AS j WHERE number = {number} AND writer = {writer})")
}

/// Selects the first and the last row of each table, in order, each with the size of all tables.
fn bounds() -> String {
    let end = |table, order| format!("(SELECT number, writer, lap FROM {table} ORDER BY number {order} LIMIT 1)");
    let ends = Table::ALL.map(|table| format!("{} UNION ALL {}", end(table, "ASC"), end(table, "DESC")));
    let sizes = Table::ALL.map(|table| format!("pg_total_relation_size('{table}')"));
    format!("SELECT *, (SELECT {}) FROM ({}) AS j ORDER BY number", sizes.join(" + "), ends.join(" UNION ALL "))
}

/// Returns a message that selects `trimmed`, `refused` or `busy`.
///
/// It never waits for a lock, because appends would wait for it. The check before the exclusive lock keeps a stale call
/// away from a table in use, and the check after it decides. Laps never fall, so a table's last row has its highest.
pub(super) fn trim(at: FramePosition) -> String {
    let table = Table::of_lap(at.lap).next();
    let may_trim = format!(
        "{} AND coalesce((SELECT lap < {} FROM {table} ORDER BY number DESC LIMIT 1), true)",
        contains(&format!("'{}'", at.number), &format!("'{}'", at.writer)),
        at.lap
    );
    let all = Table::ALL.map(|table| table.to_string()).join(", ");
    format!(
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
        DO $$ BEGIN
            PERFORM set_config('oncelog.trim', 'refused', true);
            LOCK {all} IN ACCESS SHARE MODE NOWAIT;
            IF NOT ({may_trim}) THEN RETURN; END IF;
            LOCK {table} NOWAIT;
            IF NOT ({may_trim}) THEN RETURN; END IF;
            TRUNCATE {table};
            PERFORM set_config('oncelog.trim', 'trimmed', true);
        EXCEPTION WHEN lock_not_available THEN
            PERFORM set_config('oncelog.trim', 'busy', true);
        END $$;
        SELECT current_setting('oncelog.trim')"
    )
}

/// What to do with a cluster that the database holds already.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Existing {
    Keep,
    Replace,
}

/// Returns a message that creates the cluster. An administrator may have created the schema for a role that cannot.
pub(super) fn create(id: &str, first: &FrameRow, existing: Existing) -> String {
    let journals = Table::ALL.map(|table| {
        format!(
            "CREATE TABLE {table} (number int8 PRIMARY KEY, writer int8 NOT NULL, lap int8 NOT NULL, body bytea NOT NULL)
                WITH (autovacuum_enabled = off, toast.autovacuum_enabled = off);
            ALTER TABLE {table} ALTER body SET STORAGE EXTERNAL;"
        )
    });
    let FramePosition { number, writer, lap } = first.at;
    let journals = journals.concat();
    let all = Table::ALL.map(|table| table.to_string()).join(", ");
    let id = bytea(id.as_bytes());
    let body = bytea(&first.body);
    let table = Table::of_lap(lap);
    let keeps = existing == Existing::Keep;
    format!(
        "SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
        DO $$ BEGIN
            PERFORM pg_advisory_xact_lock({CREATION_LOCK});
            IF NOT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'oncelog') THEN CREATE SCHEMA oncelog; END IF;
            IF NOT EXISTS (SELECT FROM pg_tables WHERE schemaname = 'oncelog' AND tablename = 'cluster') THEN
                CREATE TABLE oncelog.cluster (id text PRIMARY KEY, schema_version int4 NOT NULL, halted text);
                CREATE TABLE oncelog.broker (
                    node int4 PRIMARY KEY, writer int8 NOT NULL, body bytea NOT NULL, seen timestamptz NOT NULL);
                {journals}
            ELSIF {keeps} AND EXISTS (SELECT FROM oncelog.cluster) THEN
                RETURN;
            ELSE
                TRUNCATE {all}, oncelog.broker;
                DELETE FROM oncelog.cluster;
            END IF;
            INSERT INTO oncelog.cluster VALUES (convert_from({id}, 'UTF8'), {SCHEMA_VERSION});
            INSERT INTO {table} VALUES ('{number}', '{writer}', '{lap}', {body});
        END $$"
    )
}

/// A message with several statements takes no parameters. Hexadecimal digits need no quoting.
fn bytea(bytes: &[u8]) -> String {
    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("decode('{digits}', 'hex')")
}
