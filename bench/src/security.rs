//! Measures the cost of TLS, SASL and ACLs, and compares a broker without them with an older build. The cases alternate
//! in short slices, and every round uses new brokers. The client's encryption runs on the same cores.

use std::path::Path;
use std::time::Duration;

use crate::child::{Server, now};
use crate::console::rate;
use crate::figures::{heading, ratio};
use crate::raw::Client;
use crate::raw::batch::Batch;
use crate::transactions::Producer;

const SLICE: Duration = Duration::from_millis(80);
const SLICES: u8 = 6;

/// Starts a SASL_SSL broker with a thousand ACL rules. Two apply to its user, which is not a super user.
pub(crate) fn secured(program: &Path, more: &[&str]) -> Server {
    let others: String = (0..998).map(|n| format!("; allow user-{n} Read topic topic-{n}*")).collect();
    let acls = format!("acls=allow bench Create,Write topic topic; allow bench Write transactional-id id-*{others}");
    let own = ["listeners.external.protocol=SASL_SSL", "tls.dev_certs=true", "users=bench:secret", "acl.enabled=true"];
    Server::of(program, &[&own[..], &[&acls], more].concat())
}

pub(crate) fn sign_in(server: &Server) -> Client {
    let mut client = server.connect().tls(&server.dir().join("data/certs/ca.crt"), None);
    assert_eq!(client.sasl_handshake(1, "PLAIN").error_code, 0, "SaslHandshake");
    assert_eq!(client.sasl_authenticate("\0bench\0secret").error_code, 0, "SaslAuthenticate");
    client
}

#[derive(Clone, Copy)]
enum Case<'a> {
    Plain(&'a Path),
    Secured(&'a Path),
}

/// The operation that one connection repeats.
type Work = Box<dyn FnMut() + Send>;
/// Creates the operation for a connection and a partition.
type Load = fn(Client, i32) -> Work;

fn commit(client: Client, part: i32) -> Work {
    let mut producer = Producer::over(client, part);
    Box::new(move || {
        producer.open();
        producer.commit();
    })
}

fn produce(mut client: Client, part: i32) -> Work {
    let batch = Batch::plain(100).values(&"payment ".repeat(125), 100).bytes();
    Box::new(move || assert_eq!(client.produce_bytes("topic", part, None, batch.clone()).code, 0))
}

pub(crate) fn run(program: &Path, before: Option<&Path>, time: Duration) {
    let mut cases = vec![Case::Plain(program), Case::Secured(program)];
    cases.extend(before.map(Case::Plain));
    let loads: [(_, _, Load); 3] = [
        ("transactions a second of 1 producer", 1, commit),
        ("transactions a second of 16 producers", 16, commit),
        ("batches of 100 KB a second of 1 producer", 1, produce),
    ];
    for (what, producers, load) in loads {
        let (began, mut rounds) = (now(), Vec::new());
        while rounds.len() < 2 || began.elapsed() < time / 3 {
            rounds.push(round(&cases, rounds.len() % cases.len(), producers, load));
        }
        heading(&format!("{what}, with the standard error of {} rounds", rounds.len()));
        ratio("with TLS, SCRAM and 1,000 ACLs / without", &rounds, 1, 0);
        if before.is_some() {
            ratio("without / the older program", &rounds, 0, 2);
        }
    }
}

/// The rate of each case. The one at `first` is started and measured first.
fn round(cases: &[Case<'_>], first: usize, producers: i32, load: Load) -> Vec<f64> {
    let start = |(at, case): (usize, &Case<'_>)| {
        let (server, connect): (_, fn(&Server) -> Client) = match case {
            Case::Plain(program) => (Server::of(program, &[]), Server::connect),
            Case::Secured(program) => (secured(program, &[]), sign_in),
        };
        assert_eq!(connect(&server).create_topic("topic", producers), 0);
        let mut works: Vec<Work> = (0..producers).map(|part| load(connect(&server), part)).collect();
        works.iter_mut().for_each(|warm_up| warm_up());
        (at, works, server)
    };
    let mut running: Vec<_> = cases.iter().enumerate().cycle().skip(first).take(cases.len()).map(start).collect();
    let mut rates = vec![0.0; cases.len()];
    for _ in 0..SLICES {
        for (at, works, _) in &mut running {
            rates[*at] += together(works) / f64::from(SLICES);
        }
        running.reverse();
    }
    rates
}

fn together(works: &mut [Work]) -> f64 {
    std::thread::scope(|scope| {
        let threads: Vec<_> = works.iter_mut().map(|work| scope.spawn(|| rate(SLICE, work))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).sum()
    })
}
