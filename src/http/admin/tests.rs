use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use oncelog_admin_api::ActionReport;
use oncelog_admin_api::client::AdminEndpoint;
use oncelog_config::{Config, ConsoleBind, HostPort, ListenerName};
use oncelog_engine::txn::TxnAddition;
use oncelog_engine::{GroupId, TransactionalId};
use oncelog_server::BrokerDependencies;

use super::*;
use crate::connections::MAX_HEAD_BYTES;
use crate::console;

const OPERATOR: &str = "Host: x\r\nConnection: close\r\nX-Oncelog-Operator:  ada \r\nContent-Length: 0\r\n\r\n";

/// A broker in which `a/b` and `b` have a transaction open, and `idle` has none.
struct TestBroker {
    ops: Arc<BrokerOps>,
    running: oncelog_server::RunningBroker,
    _dir: TempDir,
}

impl TestBroker {
    async fn start(has_faults: bool) -> Self {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), Config::builtin());
        config.data_dir = dir.path().join("data");
        config.listeners.open(ListenerName::External).bind = HostPort::new("127.0.0.1", 0);
        config.admin.bind = HostPort::new("127.0.0.1", 0);
        config.console.bind = ConsoleBind::Off;
        config.storage.reserve_bytes = 0;
        config.faults.enabled = has_faults;
        let running = oncelog_server::start(config.clone(), BrokerDependencies::real(&config)).await.unwrap();
        let broker = Arc::clone(&running.broker);
        for name in ["a/b", "b", "idle"] {
            let id = TransactionalId::from(name);
            let producer = broker.init_producer(Some(id.clone()), 900_000, None, None).await.unwrap();
            if name != "idle" {
                broker.add_to_txn(id, producer, TxnAddition::Group(GroupId::from("g")), None).await.unwrap();
            }
        }
        let (timelines, bound) = (console::timelines(&config, broker.clock()), vec![(ListenerName::External, 2)]);
        Self {
            ops: Arc::new(BrokerOps::new(broker, Arc::new(config), bound, None, Some(timelines))),
            running,
            _dir: dir,
        }
    }

    async fn port(&self) -> Running {
        let running = start(AdminState::Running(Arc::clone(&self.ops))).await;
        #[expect(clippy::disallowed_methods, reason = "it samples for the server under test")]
        drop(tokio::spawn(Arc::clone(&self.ops.monitor).run(running.stop.subscribe())));
        running
    }
}

fn waiting() -> AdminState {
    let metrics = Arc::new(Metrics::new(&Config::builtin(), &[]).unwrap());
    AdminState::Waiting { metrics, why: Arc::new(Mutex::new("the data is gone".to_owned())), member: None }
}

struct Running {
    port: u16,
    stop: watch::Sender<bool>,
    serving: JoinHandle<()>,
}

async fn start(state: AdminState) -> Running {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let (stop, stopping) = watch::channel(false);
    #[expect(clippy::disallowed_methods, reason = "the server under test")]
    let serving =
        tokio::spawn(serve(listener, state, AdminAuthenticator::new(&Config::builtin(), None, None), stopping));
    Running { port, stop, serving }
}

impl Running {
    /// Sends these bytes, and reads until the server closes the connection.
    async fn raw(&self, bytes: &[u8]) -> String {
        let mut socket = TcpStream::connect(("127.0.0.1", self.port)).await.unwrap();
        // The other side may close before it has read all of a bad request.
        let (sent, mut response) = (socket.write_all(bytes).await, Vec::new());
        let read = socket.read_to_end(&mut response).await;
        assert!(sent.is_ok() && read.is_ok() || !response.is_empty(), "{sent:?} {read:?}");
        String::from_utf8(response).unwrap()
    }

    async fn request(&self, method: &str, path: &str) -> String {
        self.raw(format!("{method} {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").as_bytes()).await
    }

    async fn change(&self, path: &str) -> String {
        self.raw(format!("POST {path} HTTP/1.1\r\n{OPERATOR}").as_bytes()).await
    }

    async fn probe(&self) -> Result<String, String> {
        let address = HostPort::new("0.0.0.0", self.port);
        tokio::task::spawn_blocking(move || AdminEndpoint::open(&address).check_ready()).await.unwrap()
    }
}

#[tokio::test]
async fn each_route_returns_its_response() {
    let broker = TestBroker::start(false).await;
    let running = broker.port().await;
    let table = [
        ("GET", "/livez", "HTTP/1.1 200 OK", "alive\n"),
        ("GET", "/readyz?verbose", "HTTP/1.1 200 OK", "ready\n"),
        ("GET", "/metrics", "HTTP/1.1 200 OK", "\noncelog_partitions_offline 0\n"),
        ("GET", "/metrics", "content-type: text/plain; version=0.0.4; charset=utf-8\r\n", "# HELP oncelog_build_info"),
        ("GET", "/", "HTTP/1.1 404 Not Found", "/readyz"),
        ("GET", "/metrics/../livez", "HTTP/1.1 404 Not Found", "not found"),
        ("POST", "/metrics", "HTTP/1.1 405 Method Not Allowed", "only GET"),
        ("DELETE", "/livez", "allow: GET\r\n", "only GET"),
        ("GET", "/v1/transactions", "content-type: application/json\r\n", "\"total\": 3"),
        ("GET", "/v1/transactions?prefix=b", "HTTP/1.1 200 OK", "\"transactional_id\": \"b\""),
        ("GET", "/v1/transactions?state=empty", "HTTP/1.1 200 OK", "\"total\": 1"),
        ("GET", "/v1/transactions?age=1", "HTTP/1.1 400 Bad Request", "age is not a filter"),
        ("GET", "/v1/transactions/a%2Fb", "HTTP/1.1 200 OK", "\"timeout_ms\": 900000"),
        ("GET", "/v1/transactions/c", "HTTP/1.1 404 Not Found", "no such transactional id"),
        ("GET", "/v1/partitions/blocked", "HTTP/1.1 200 OK", "\"items\": []"),
        ("GET", "/v1/listeners", "HTTP/1.1 200 OK", "\"bind\": \"127.0.0.1:2\""),
        ("GET", "/v1/transactions/a/abort", "allow: POST\r\n", "only POST"),
        ("GET", "/v1/faults", "HTTP/1.1 403 Forbidden", "faults.enabled"),
        ("GET", "/v1/faults/probe", "HTTP/1.1 403 Forbidden", "faults.enabled"),
        ("POST", "/v1/transactions/a/abort", "HTTP/1.1 403 Forbidden", "x-oncelog-operator"),
    ];
    for (method, path, head, body) in table {
        let response = running.request(method, path).await;
        assert!(response.contains(head) && response.contains(body), "{method} {path}: {response}");
    }
    for path in ["/v1/faults/probe", "/v1/faults/reset"] {
        let response = running.change(path).await;
        assert!(response.starts_with("HTTP/1.1 403") && response.contains("faults.enabled"), "{path}: {response}");
    }
    broker.running.crash().await;
}

#[tokio::test]
async fn actions_carry_the_operators_name() {
    let broker = TestBroker::start(false).await;
    let running = broker.port().await;
    let page = format!("POST /v1/transactions/b/abort HTTP/1.1\r\nOrigin: http://other\r\n{OPERATOR}");
    assert!(running.raw(page.as_bytes()).await.starts_with("HTTP/1.1 403"), "no page in a browser may");
    for (path, status, body) in [
        ("a%2Fb/abort", "200 OK", "\"action\": \"abort\""),
        ("b/fence", "200 OK", "\"action\": \"fence\""),
        ("unknown/abort", "404 Not Found", "no such transactional id"),
        ("idle/abort", "409 Conflict", "no transaction is open"),
    ] {
        let response = running.change(&format!("/v1/transactions/{path}")).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")) && response.contains(body), "{path}: {response}");
    }
    let fencings = broker.ops.timelines.as_ref().unwrap().fencings(None);
    let mut acted: Vec<_> = fencings.iter().map(|past| (past.id.as_str(), past.operator.as_deref())).collect();
    acted.sort_unstable();
    assert_eq!(acted, [("a/b", Some("ada")), ("b", Some("ada"))]);
    let transaction = broker.ops.describe_transaction("b".to_owned()).await.unwrap();
    let pending = ActionReport { action: "abort".to_owned(), fenced: true, done: false, transaction };
    assert_eq!(transactions::status_of(&pending), 202, "markers are still to be written");
    broker.running.crash().await;
}

#[tokio::test]
async fn an_action_for_another_epoch_leaves_the_producer_alone() {
    let broker = TestBroker::start(false).await;
    let running = broker.port().await;
    for (action, body, status, epoch_after) in [
        ("abort", r#"{"producer_epoch": 7}"#, 409, 0),
        ("fence", r#"{"producer_epoch": 7}"#, 409, 0),
        ("abort", r#"{"producer_epoch": 0, "started_unix_ms": 7}"#, 409, 0),
        ("fence", r#"{"started_unix_ms": -1}"#, 409, 0),
        ("abort", "producer_epoch=7", 400, 0),
        ("abort", r#"{"producer_epoch": 0}"#, 200, 1),
        ("fence", r#"{"producer_epoch": 0}"#, 409, 1),
        ("fence", "any other text", 400, 1),
        ("fence", r#"{"producer_epoch": 1, "reason": "stuck"}"#, 400, 1),
        ("fence", "", 200, 2),
    ] {
        let headers = OPERATOR.replace("Length: 0", &format!("Length: {}", body.len()));
        let request = format!("POST /v1/transactions/b/{action} HTTP/1.1\r\n{headers}{body}");
        let response = running.raw(request.as_bytes()).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{action} {body}: {response}");
        assert_eq!(response.contains(&format!("with the epoch {epoch_after}.")), status == 409, "{response}");
        let transaction = broker.ops.describe_transaction("b".to_owned()).await.unwrap();
        assert_eq!(transaction.producer_epoch, epoch_after, "{action} {body}");
    }
    broker.running.crash().await;
}

#[tokio::test]
async fn not_ready_is_503_with_the_reasons_and_the_probe_repeats_them() {
    let running = start(waiting()).await;
    let response = running.request("GET", "/readyz").await;
    assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
    assert!(response.ends_with("\r\n\r\nnot ready\n- the data is gone\n"), "{response}");
    assert!(running.request("GET", "/livez").await.starts_with("HTTP/1.1 200 "));
    assert_eq!(running.probe().await, Err("not ready; the data is gone".to_owned()));

    let broker = TestBroker::start(true).await;
    let running = broker.port().await;
    assert_eq!(running.probe().await, Ok("ready\n".to_owned()));
    assert!(running.change("/v1/faults/disk-full").await.starts_with("HTTP/1.1 200 "));
    let warned = "ready\n- a full disk is simulated by an injected fault (/v1/faults)\n";
    let response = running.request("GET", "/readyz").await;
    assert!(response.starts_with("HTTP/1.1 200 ") && response.ends_with(&format!("\r\n\r\n{warned}")), "{response}");
    assert_eq!(running.probe().await, Ok(warned.to_owned()));
    broker.running.crash().await;
}

#[tokio::test]
async fn without_data_the_routes_that_need_a_broker_say_why() {
    let running = start(waiting()).await;
    for path in ["/metrics", "/v1/listeners", "/v1/faults", "/v1/client-metrics"] {
        assert!(running.request("GET", path).await.starts_with("HTTP/1.1 200 "), "{path}");
    }
    let is_refused = |response: String| response.starts_with("HTTP/1.1 503 ") && response.contains("the data is gone");
    for path in ["/v1/transactions", "/v1/transactions/a", "/v1/partitions/blocked"] {
        assert!(is_refused(running.request("GET", path).await), "{path}");
    }
    for path in ["/v1/transactions/a/abort", "/v1/faults/reset", "/v1/backup/begin"] {
        assert!(is_refused(running.change(path).await), "{path}");
    }
}

#[tokio::test]
async fn malformed_requests_are_refused() {
    let running = start(waiting()).await;
    assert!(running.raw(b"\x00\x00\x00\x12\x00\x12 nonsense\r\n\r\n").await.starts_with("HTTP/1.1 400 "));
    let long = format!("GET /livez HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "y".repeat(4 * MAX_HEAD_BYTES));
    assert!(running.raw(long.as_bytes()).await.starts_with("HTTP/1.1 431 "));
    assert!(running.request("GET", "/livez").await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test]
async fn shutdown_does_not_wait_for_an_idle_connection() {
    let running = start(waiting()).await;
    let mut kept = TcpStream::connect(("127.0.0.1", running.port)).await.unwrap();
    kept.write_all(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut first = [0; 12];
    kept.read_exact(&mut first).await.unwrap();
    assert_eq!(&first, b"HTTP/1.1 200");
    let port = running.port;
    running.stop.send(true).unwrap();
    running.serving.await.unwrap();
    assert!(TcpStream::connect(("127.0.0.1", port)).await.is_err());
    let admin = AdminEndpoint::open(&HostPort::new("127.0.0.1", port));
    let probed = tokio::task::spawn_blocking(move || admin.check_ready()).await.unwrap();
    let why = probed.unwrap_err();
    assert!(why.starts_with(&format!("cannot connect to 127.0.0.1:{port} (admin.bind): ")), "{why}");
}
