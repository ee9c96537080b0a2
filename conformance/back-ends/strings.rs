//! Connection strings, variables and password files, with `psql` as the judge.

use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;

use oncelog_backends::postgres::{ConnectionString, DatabaseSettings, PostgresDatabase};
use oncelog_test_support::servers::{Postgres, Standby};
use tempfile::TempDir;

use crate::{Certificates, assert_no_secret, check, write_file};

const ACCESS: &str = "local all all trust
hostssl all certified all cert
hostssl all secure all scram-sha-256
hostnossl all plain all scram-sha-256
host all oncelog all scram-sha-256
";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Connects,
    Fails,
    /// An exception that the manual lists.
    OnlyPsql,
    OnlyOncelog,
    /// From this version on, both connect. Before it, `psql` lacks the parameter or does not follow `HOME`.
    Since(u32),
    /// From this version on, both connect. Before it, the server cannot do it.
    ServersSince(u32),
}

use Verdict::{Connects, Fails, OnlyOncelog, OnlyPsql, ServersSince, Since};

/// `URL` is a URL for `localhost` with a password, and `PAIRS` the same as pairs. `FILES` is the folder with the files.
const TABLE: &[(&str, &str, Verdict)] = &[
    ("URL?sslmode=disable", "", Connects),
    ("postgresql://oncelog:WORD@127.0.0.1:PORT?sslmode=disable", "", Connects),
    ("postgres://oncelog:wrong@localhost:PORT/oncelog?sslmode=disable", "", Fails),
    ("postgres:///oncelog?host=localhost&port=PORT&user=oncelog&password=WORD&sslmode=disable", "", Connects),
    ("postgres://oncelog:WORD@[::1]:PORT/oncelog?sslmode=disable", "", Connects),
    ("postgres://oncelog:WORD@/oncelog?host=::1&port=PORT&sslmode=disable", "", Connects),
    ("postgres://oncelog@/oncelog?host=SOCKETS&port=PORT&sslmode=verify-full", "", Connects),
    ("postgres://oncelog:WORD@localhost:1,localhost:PORT/oncelog?sslmode=disable", "", Connects),
    ("URL?sslmode=disable&application_name=a@b&options=-c%20work_mem%3D8MB", "", Connects),
    ("PAIRS sslmode=disable", "", Connects),
    ("host = localhost  port='PORT' user=oncelog password='WORD' sslmode=disable", "", Connects),
    ("host=localhost,localhost port=1,PORT user=oncelog password=WORD sslmode=disable", "", Connects),
    ("host=localhost,localhost port=1,2,PORT user=oncelog password=WORD sslmode=disable", "", Fails),
    ("host=SOCKETS port=PORT user=oncelog", "", Connects),
    ("hostaddr=127.0.0.1 port=PORT user=oncelog password=WORD sslmode=disable", "", Connects),
    ("PAIRS hostaddr=127.0.0.1 sslmode=verify-full sslrootcert=FILES/ca", "", Connects),
    ("PAIRS host=no..name hostaddr=127.0.0.1 sslmode=disable", "", Connects),
    ("PAIRS sslmode=disable password='open", "", Fails),
    ("URL?sslmode=disable&pgbouncer=true", "", Fails),
    ("URL?sslmode=sometimes", "", Fails),
    ("URL?sslmode=disable&keepalives=1&keepalives_idle=30&keepalives_count=3&tcp_user_timeout=9000", "", Connects),
    ("URL?sslmode=disable&gssencmode=disable&client_encoding=LATIN1&connect_timeout=5", "", Connects),
    ("URL?sslmode=disable&target_session_attrs=read-write&fallback_application_name=x", "", Connects),
    ("URL?sslmode=disable&target_session_attrs=standby", "", Fails),
    ("URL?sslmode=disable&load_balance_hosts=random", "", Since(16)),
    ("URL?sslmode=verify-full&sslrootcert=FILES/ca", "", Connects),
    ("URL?sslmode=verify-full&sslrootcert=FILES/other-ca", "", Fails),
    ("URL?sslmode=verify-full&sslrootcert=FILES/missing", "", Fails),
    ("URL?sslmode=verify-full&sslrootcert=FILES/ca&host=127.0.0.1", "", Fails),
    ("URL?sslmode=verify-ca&sslrootcert=FILES/ca&host=127.0.0.1", "", Connects),
    ("URL?sslmode=verify-ca&sslrootcert=FILES/other-ca", "", Fails),
    ("URL?sslmode=verify-ca", "", Fails),
    ("URL?sslmode=verify-full&sslrootcert=system", "", Fails),
    ("URL?sslmode=require&sslrootcert=FILES/ca&channel_binding=require&sslsni=0", "", Connects),
    ("URL?ssl=true&sslrootcert=FILES/ca&ssl_min_protocol_version=TLSv1.2", "", Connects),
    ("URL?sslmode=require&sslrootcert=FILES/ca&sslnegotiation=direct", "", ServersSince(17)),
    ("URL?sslmode=prefer&sslrootcert=FILES/ca&sslnegotiation=direct", "", Fails),
    ("PAIRS user=secure sslmode=allow sslrootcert=FILES/ca", "", Connects),
    ("PAIRS user=secure sslmode=disable", "", Fails),
    ("PAIRS user=plain sslmode=require sslrootcert=FILES/ca", "", Fails),
    ("PAIRS user=certified sslmode=verify-full sslrootcert=FILES/ca sslcert=FILES/cert sslkey=FILES/key", "", Connects),
    ("PAIRS user=certified sslmode=verify-full sslrootcert=FILES/ca", "", Fails),
    ("PAIRS user=certified sslmode=verify-full", "HOME=FILES/home", Since(15)),
    ("PAIRS user=certified", "PGSSLROOTCERT=FILES/ca PGSSLCERT=FILES/cert PGSSLKEY=FILES/key", Connects),
    ("postgres://?sslmode=disable", "PGHOST=localhost PGPORT=PORT PGUSER=oncelog PGPASSWORD=WORD", Connects),
    ("URL?sslmode=disable", "PGHOST=no..name PGPORT=1 PGUSER=nobody PGPASSWORD=wrong PGDATABASE=none", Connects),
    ("PAIRS user=plain", "PGSSLMODE=verify-full PGSSLROOTCERT=FILES/ca", Fails),
    ("PAIRS user=secure sslmode=verify-full", "PGSSLMODE=disable PGSSLROOTCERT=FILES/ca", Connects),
    ("host=localhost port=PORT user=oncelog sslmode=disable", "PGPASSFILE=FILES/passwords", Connects),
    ("host=localhost port=PORT user=oncelog sslmode=disable passfile=FILES/passwords", "", Connects),
    ("host=localhost port=PORT user=oncelog", "HOME=FILES/home", Since(15)),
    ("host=127.0.0.1 port=PORT user=oncelog sslmode=disable", "PGPASSFILE=FILES/passwords", Fails),
    // A certificate is always verified, and no variable weakens that.
    ("URL", "", OnlyPsql),
    ("URL?sslmode=prefer", "", OnlyPsql),
    ("URL?sslmode=require", "", OnlyPsql),
    ("PAIRS user=plain sslmode=prefer sslrootcert=FILES/ca", "", OnlyPsql),
    ("URL", "PGSSLMODE=disable", OnlyPsql),
    ("URL?host=127.0.0.1", "PGSSLMODE=verify-ca PGSSLROOTCERT=FILES/ca", OnlyPsql),
    // These are named as unsupported.
    ("URL?sslmode=disable&sslcrl=FILES/missing", "", OnlyPsql),
    ("URL?sslmode=disable&ssl_min_protocol_version=TLSv1.3", "", OnlyPsql),
    // A mounted Secret is readable by all.
    ("host=localhost port=PORT user=oncelog sslmode=disable", "PGPASSFILE=FILES/mounted", OnlyOncelog),
];

pub(crate) fn all() {
    let mut servers = Postgres::start(Standby::None);
    let files = TempDir::new().unwrap();
    prepare(&mut servers, &files);
    let server = &servers.primary;
    let version = server.sql("SHOW server_version_num").parse::<u32>().unwrap() / 10_000;
    let fill = |text: &str| {
        text.replace("URL", "postgres://oncelog:WORD@localhost:PORT/oncelog")
            .replace("PAIRS", "host=localhost port=PORT dbname=oncelog user=oncelog password=WORD")
            .replace("PORT", &server.port().to_string())
            .replace("WORD", Postgres::PASSWORD)
            .replace("SOCKETS", server.socket_folder().to_str().unwrap())
            .replace("FILES", files.path().to_str().unwrap())
    };
    let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
    let rows: Vec<_> = TABLE.iter().filter(|(string, ..)| has_ipv6 || !string.contains("::1")).collect();
    check(&format!("{} connection strings get the verdict of psql {version}, or a listed one", rows.len()), || {
        let mut wrong = Vec::new();
        for (string, variables, verdict) in rows {
            let pairs = variables.split_whitespace().map(|pair| pair.split_once('=').unwrap());
            let mut filled: Vec<_> = vec![("HOME", fill("FILES"))];
            filled.extend(pairs.map(|(name, value)| (name, fill(value))));
            let of_psql = server.psql(&fill(string), &filled, "SELECT");
            let of_oncelog = connect(fill(string), &filled);
            of_oncelog.as_ref().err().into_iter().for_each(|why| assert_no_secret(why));
            let expected = match *verdict {
                Connects => (true, true),
                Fails => (false, false),
                OnlyPsql => (true, false),
                OnlyOncelog => (false, true),
                Since(first) => (version >= first, true),
                ServersSince(first) => (version >= first, version >= first),
            };
            if (of_psql.is_ok(), of_oncelog.is_ok()) != expected {
                wrong.push(format!("{variables} {string}: not {verdict:?}; psql {of_psql:?}, oncelog {of_oncelog:?}"));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

fn connect(string: String, variables: &[(&str, String)]) -> Result<(), String> {
    let env = &|name: &str| variables.iter().rfind(|(own, _)| *own == name).map(|(_, value)| value.clone());
    let string = ConnectionString::Text(string);
    let database = PostgresDatabase::open(&DatabaseSettings { string, password_file: None, ca_file: None, env })?;
    database.journal().identity().map(drop).map_err(|error| error.why)
}

fn prepare(servers: &mut Postgres, files: &TempDir) {
    let certificates = Certificates::for_host("right", "localhost");
    servers.primary.trust_clients_of(&certificates.ca);
    servers.primary.offer_tls(&certificates.server, &certificates.key);
    for role in ["certified", "secure", "plain"] {
        servers.primary.sql(&format!("CREATE ROLE {role} LOGIN PASSWORD '{}'", Postgres::PASSWORD));
    }
    servers.primary.admit(ACCESS);
    let passwords = format!("# a comment\n*:*:*:other:wrong\nlocalhost:*:oncelog:oncelog:{}\n", Postgres::PASSWORD);
    std::fs::create_dir_all(files.path().join("home/.postgresql")).unwrap();
    for (name, text) in [
        ("ca", &certificates.ca),
        ("other-ca", &Certificates::new("other").ca),
        ("cert", &certificates.client),
        ("key", &certificates.client_key),
        ("passwords", &passwords),
        ("home/.pgpass", &passwords),
        ("home/.postgresql/root.crt", &certificates.ca),
        ("home/.postgresql/postgresql.crt", &certificates.client),
        ("home/.postgresql/postgresql.key", &certificates.client_key),
    ] {
        std::fs::set_permissions(write_file(files.path(), name, text), Permissions::from_mode(0o600)).unwrap();
    }
    std::fs::set_permissions(write_file(files.path(), "mounted", &passwords), Permissions::from_mode(0o644)).unwrap();
}
