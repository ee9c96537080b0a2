//! Measures the console's overhead. Disk noise hides differences of a percent, so the two cases alternate in short
//! slices, and every round uses new brokers.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::child::{Server, free_port, now};
use crate::figures::{figure, heading};
use crate::raw::batch::Batch;
use crate::raw::http::request;
use crate::transactions::Producer;

/// Which case runs in each slice. Each comes first as often as the other.
const TURNS: [usize; 4] = [0, 1, 1, 0];

pub(crate) fn run(program: &Path, rounds: u32) {
    for producers in [16, 1] {
        heading(&format!("transactions a second of {producers} producers: console off, and on with nobody looking"));
        compare(rounds, |round| commits(program, producers, round));
    }
    heading("MB a second of one producer: alone, and beside searches at their limits, back to back");
    // Each round writes more than a gigabyte.
    compare(rounds.min(6), |_| searches(program));
}

fn compare(rounds: u32, round: impl Fn(u32) -> [f64; 2]) {
    let rates: Vec<[f64; 2]> = (0..rounds).map(round).collect();
    let mean = |of: &dyn Fn(&[f64; 2]) -> f64| rates.iter().map(of).sum::<f64>() / f64::from(rounds);
    let loss = |[without, with]: &[f64; 2]| 100.0 * (1.0 - with / without);
    let error = (mean(&|rate| (loss(rate) - mean(&loss)).powi(2)) / f64::from(rounds - 1)).sqrt();
    figure("without, with", &format!("{:.0}, {:.0}", mean(&|rate| rate[0]), mean(&|rate| rate[1])));
    figure("loss, and its standard error", &format!("{:.1} % ± {error:.1}", mean(&loss)));
}

/// Returns how many times per second `work` runs.
pub(crate) fn rate(slice: Duration, mut work: impl FnMut()) -> f64 {
    let (began, mut count) = (now(), 0.0);
    while began.elapsed() < slice {
        work();
        count += 1.0;
    }
    count / began.elapsed().as_secs_f64()
}

fn commits(program: &Path, producers: i32, round: u32) -> [f64; 2] {
    const SLICES: u8 = 40;
    let mut cases = [(0, "console.bind=off"), (1, "console.bind=127.0.0.1:0")];
    cases.rotate_left(usize::from(round % 2 == 1));
    let mut cases = cases.map(|(case, setting)| {
        let server = Server::of(program, &[setting]);
        server.connect().create_topic("topic", producers);
        (case, (0..producers).map(|part| Producer::new(&server, part)).collect::<Vec<_>>(), server)
    });
    let commit = |producer: &mut Producer| {
        rate(Duration::from_millis(40), || {
            producer.open();
            producer.commit();
        })
    };
    let mut rates = [0.0; 2];
    for (slice, turn) in (0..4 * SLICES).zip(TURNS.into_iter().cycle()) {
        // The first half is discarded, because a new broker loses milliseconds to page faults.
        if slice == 2 * SLICES {
            rates = [0.0; 2];
        }
        let (case, producers, _) = &mut cases[turn];
        std::thread::scope(|scope| {
            let threads: Vec<_> = producers.iter_mut().map(|producer| scope.spawn(|| commit(producer))).collect();
            rates[*case] += threads.into_iter().map(|thread| thread.join().unwrap()).sum::<f64>() / f64::from(SLICES);
        });
    }
    rates
}

fn searches(program: &Path) -> [f64; 2] {
    const SLICES: u8 = 6;
    let console = SocketAddr::from(([127, 0, 0, 1], free_port()));
    let server = Server::of(program, &[&format!("console.bind={console}")]);
    let mut client = server.connect();
    client.create_topic("topic", 1);
    // 5,000 of these records are 8 MB, so a search reaches its offset and byte limits together.
    let batch = Batch::plain(100).values(&"payment ".repeat(200), 100).bytes();
    let mut produce = || assert_eq!(client.produce_bytes("topic", 0, None, batch.clone()).code, 0);
    (0..500).for_each(|_| produce());
    let mut rates = [0.0; 2];
    for case in TURNS.into_iter().cycle().take(2 * usize::from(SLICES)) {
        let is_searching = AtomicBool::new(case == 1);
        std::thread::scope(|scope| {
            scope.spawn(|| search(console, &is_searching));
            rates[case] +=
                rate(Duration::from_millis(400), &mut produce) * batch.len() as f64 / 1e6 / f64::from(SLICES);
            is_searching.store(false, Ordering::Relaxed);
        });
    }
    rates
}

fn search(console: SocketAddr, is_searching: &AtomicBool) {
    while is_searching.load(Ordering::Relaxed) {
        let page = request(console, "GET /v1/topics/topic/records?search=payments", &["Host: localhost"], "").json();
        assert_eq!(page["scan"]["offsets"], 5_000, "{page}");
    }
}
