use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;

use super::connections::MAX_HEAD_BYTES;
use super::*;
use crate::config::{Config, HostPort};
use crate::engine::coordinator::describe::KafkaTxnState;

struct Broker {
    readiness: Mutex<Readiness>,
    metrics: Metrics,
    acted: Mutex<Vec<String>>,
}

impl Admin for Broker {
    fn readiness(&self) -> Readiness {
        self.readiness.lock().clone()
    }

    fn before_scrape(&self) -> Pending<'_, ()> {
        self.metrics.set_partitions_offline(3);
        Box::pin(async {})
    }

    fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    fn transactions(&self, filter: Filter, _: Caller) -> Pending<'_, Result<Page<Transaction>, OpsError>> {
        Box::pin(async move {
            let wanted = |txn: &Transaction| {
                let state = filter.states.is_empty() || filter.states.contains(&KafkaTxnState::Ongoing);
                state && txn.transactional_id.starts_with(&filter.prefix)
            };
            let items: Vec<Transaction> = ["b", "a"].map(transaction).into_iter().filter(wanted).collect();
            Ok(Page { total: items.len(), items })
        })
    }

    fn transaction(&self, id: String) -> Pending<'_, Result<Transaction, OpsError>> {
        Box::pin(async move { if id == "a/b" { Ok(transaction(&id)) } else { Err(OpsError::Unknown) } })
    }

    fn blocked(&self, _: Caller) -> Pending<'_, Result<Page<BlockedPartition>, OpsError>> {
        Box::pin(async { Ok(Page { total: 0, items: Vec::new() }) })
    }

    fn listeners(&self) -> Vec<ListenerView> {
        vec![ListenerView { name: "external".to_owned(), bind: "x:1".to_owned(), advertised: "y:2".to_owned() }]
    }

    fn backup(&self, step: BackupStep, requester: Requester) -> Pending<'_, Result<BackupResponse, OpsError>> {
        self.acted.lock().push(format!("{} {}", step.path(), requester.operator));
        Box::pin(async { Err(OpsError::Conflict("another one is made".to_owned())) })
    }

    fn faults(&self) -> Option<Page<FaultView>> {
        None
    }

    fn fault(&self, _request: FaultRequest, _requester: Requester) -> Pending<'_, Result<FaultResponse, OpsError>> {
        Box::pin(async { Err(OpsError::Unknown) })
    }

    fn act(
        &self,
        action: Action,
        id: String,
        requester: Requester,
        _: Caller,
    ) -> Pending<'_, Result<ActionReport, OpsError>> {
        self.acted.lock().push(format!("{} {id} {}", action.name(), requester.operator));
        Box::pin(async move {
            match id.as_str() {
                "unknown" => Err(OpsError::Unknown),
                "idle" => Err(OpsError::Conflict("nothing is open".to_owned())),
                _ => Ok(ActionReport {
                    action: action.name().to_owned(),
                    fenced: true,
                    done: id != "slow",
                    transaction: transaction(&id),
                }),
            }
        })
    }
}

fn transaction(id: &str) -> Transaction {
    Transaction {
        transactional_id: id.to_owned(),
        state: "Ongoing".to_owned(),
        producer_id: 7,
        producer_epoch: 1,
        client: None,
        taken_over: None,
        started_unix_ms: Some(5),
        age_ms: Some(6),
        timeout_ms: 60_000,
        time_left_ms: Some(59_994),
        partitions: Vec::new(),
        groups: Vec::new(),
    }
}

struct Running {
    broker: Arc<Broker>,
    port: u16,
    stop: watch::Sender<bool>,
    serving: JoinHandle<()>,
}

async fn start() -> Running {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let readiness = Mutex::new(Readiness { ready: true, reasons: Vec::new() });
    let broker = Arc::new(Broker {
        readiness,
        metrics: Metrics::new(&Config::builtin(), &[]).unwrap(),
        acted: Mutex::default(),
    });
    let (stop, stopping) = watch::channel(false);
    #[expect(clippy::disallowed_methods, reason = "the server under test")]
    let serving = tokio::spawn(serve(
        listener,
        Arc::clone(&broker) as Arc<dyn Admin>,
        Gate::new(&Config::builtin(), None, None),
        stopping,
    ));
    Running { broker, port, stop, serving }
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

    async fn probe(&self) -> Result<String, String> {
        let address = HostPort::new("0.0.0.0", self.port);
        tokio::task::spawn_blocking(move || probe::ready(&super::admin_client::AdminPort::open(&address)))
            .await
            .unwrap()
    }
}

#[tokio::test]
async fn each_route_returns_its_response() {
    let running = start().await;
    let table = [
        ("GET", "/livez", "HTTP/1.1 200 OK", "alive\n"),
        ("GET", "/readyz?verbose", "HTTP/1.1 200 OK", "ready\n"),
        ("GET", "/metrics", "HTTP/1.1 200 OK", "\noncelog_partitions_offline 3\n"),
        ("GET", "/metrics", "content-type: text/plain; version=0.0.4; charset=utf-8\r\n", "# HELP oncelog_build_info"),
        ("GET", "/", "HTTP/1.1 404 Not Found", "/readyz"),
        ("GET", "/metrics/../livez", "HTTP/1.1 404 Not Found", "not found"),
        ("POST", "/metrics", "HTTP/1.1 405 Method Not Allowed", "only GET"),
        ("DELETE", "/livez", "allow: GET\r\n", "only GET"),
        ("GET", "/v1/transactions", "content-type: application/json\r\n", "\"total\": 2"),
        ("GET", "/v1/transactions?prefix=b", "HTTP/1.1 200 OK", "\"transactional_id\": \"b\""),
        ("GET", "/v1/transactions?state=empty", "HTTP/1.1 200 OK", "\"total\": 0"),
        ("GET", "/v1/transactions?age=1", "HTTP/1.1 400 Bad Request", "age is not a filter"),
        ("GET", "/v1/transactions/a%2Fb", "HTTP/1.1 200 OK", "\"time_left_ms\": 59994"),
        ("GET", "/v1/transactions/c", "HTTP/1.1 404 Not Found", "no such transactional id"),
        ("GET", "/v1/partitions/blocked", "HTTP/1.1 200 OK", "\"items\": []"),
        ("GET", "/v1/listeners", "HTTP/1.1 200 OK", "\"advertised\": \"y:2\""),
        ("GET", "/v1/transactions/a/abort", "allow: POST\r\n", "only POST"),
        ("GET", "/v1/faults", "HTTP/1.1 403 Forbidden", "faults.enabled"),
        ("POST", "/v1/faults/reset", "HTTP/1.1 403 Forbidden", "faults.enabled"),
        ("POST", "/v1/transactions/a/abort", "HTTP/1.1 403 Forbidden", "x-oncelog-operator"),
    ];
    for (method, path, head, body) in table {
        let response = running.request(method, path).await;
        assert!(response.contains(head) && response.contains(body), "{method} {path}: {response}");
    }
}

#[tokio::test]
async fn actions_carry_the_operators_name() {
    let running = start().await;
    let head = "Host: x\r\nConnection: close\r\nX-Oncelog-Operator:  ada \r\nContent-Length: 0\r\n\r\n";
    for (path, status, body) in [
        ("a%2Fb/abort", "200 OK", "\"action\": \"abort\""),
        ("a/fence", "200 OK", "\"action\": \"fence\""),
        ("unknown/abort", "404 Not Found", "no such transactional id"),
        ("idle/abort", "409 Conflict", "nothing is open"),
        ("slow/abort", "202 Accepted", "\"done\": false"),
    ] {
        let response = running.raw(format!("POST /v1/transactions/{path} HTTP/1.1\r\n{head}").as_bytes()).await;
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")) && response.contains(body), "{path}: {response}");
    }
    let page = format!("POST /v1/transactions/a/abort HTTP/1.1\r\nOrigin: http://evil\r\n{head}");
    assert!(running.raw(page.as_bytes()).await.starts_with("HTTP/1.1 403"), "no page in a browser may");
    let acted = running.broker.acted.lock().clone();
    assert_eq!(acted, ["abort a/b ada", "fence a ada", "abort unknown ada", "abort idle ada", "abort slow ada"]);
}

#[tokio::test]
async fn not_ready_is_503_with_the_reasons_and_the_probe_repeats_them() {
    let running = start().await;
    assert_eq!(running.probe().await, Ok("ready\n".to_owned()));
    let reasons = vec!["the disk is full".to_owned(), "2 markers are pending".to_owned()];
    *running.broker.readiness.lock() = Readiness { ready: false, reasons };
    let response = running.request("GET", "/readyz").await;
    assert!(response.starts_with("HTTP/1.1 503 "), "{response}");
    assert!(response.ends_with("\r\n\r\nnot ready\n- the disk is full\n- 2 markers are pending\n"), "{response}");
    assert!(running.request("GET", "/livez").await.starts_with("HTTP/1.1 200 "));
    assert_eq!(running.probe().await, Err("not ready; the disk is full; 2 markers are pending".to_owned()));
    *running.broker.readiness.lock() = Readiness { ready: true, reasons: vec!["low disk space".to_owned()] };
    let response = running.request("GET", "/readyz").await;
    assert!(
        response.starts_with("HTTP/1.1 200 ") && response.ends_with("\r\n\r\nready\n- low disk space\n"),
        "{response}"
    );
    assert_eq!(running.probe().await, Ok("ready\n- low disk space\n".to_owned()));
}

#[tokio::test]
async fn malformed_requests_are_refused() {
    let running = start().await;
    assert!(running.raw(b"\x00\x00\x00\x12\x00\x12 nonsense\r\n\r\n").await.starts_with("HTTP/1.1 400 "));
    let long = format!("GET /livez HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "y".repeat(4 * MAX_HEAD_BYTES));
    assert!(running.raw(long.as_bytes()).await.starts_with("HTTP/1.1 431 "));
    assert!(running.request("GET", "/livez").await.starts_with("HTTP/1.1 200 "));
}

#[tokio::test]
async fn shutdown_does_not_wait_for_an_idle_connection() {
    let running = start().await;
    let mut kept = TcpStream::connect(("127.0.0.1", running.port)).await.unwrap();
    kept.write_all(b"GET /livez HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    let mut first = [0; 12];
    kept.read_exact(&mut first).await.unwrap();
    assert_eq!(&first, b"HTTP/1.1 200");
    let port = running.port;
    running.stop.send(true).unwrap();
    running.serving.await.unwrap();
    assert!(TcpStream::connect(("127.0.0.1", port)).await.is_err());
    let admin = super::admin_client::AdminPort::open(&HostPort::new("127.0.0.1", port));
    let probed = tokio::task::spawn_blocking(move || probe::ready(&admin)).await.unwrap();
    let why = probed.unwrap_err();
    assert!(why.starts_with(&format!("cannot connect to 127.0.0.1:{port} (admin.bind): ")), "{why}");
}
