//! Prints measurements.

use std::io::Write;
use std::time::Duration;

pub(crate) fn heading(text: &str) {
    say(text);
}

/// Prints one labeled measurement.
pub(crate) fn figure(what: &str, value: &str) {
    say(&format!("  {what:<64} {value}"));
}

fn say(line: &str) {
    let mut out = std::io::stdout().lock();
    out.write_all(line.as_bytes()).and_then(|()| out.write_all(b"\n")).unwrap();
}

/// Prints the median, 99th percentile and maximum.
pub(crate) fn spread(what: &str, mut durations: Vec<Duration>) {
    if durations.is_empty() {
        return figure(what, "none");
    }
    durations.sort();
    let at = |share: usize| ms(durations[(durations.len() - 1) * share / 100]);
    figure(what, &format!("p50 {}, p99 {}, max {} of {}", at(50), at(99), at(100), durations.len()));
}

pub(crate) fn ms(duration: Duration) -> String {
    format!("{:.2} ms", duration.as_secs_f64() * 1000.0)
}

pub(crate) fn mib(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}

pub(crate) fn resident_kib(pid: u32) -> u64 {
    status_kib(pid, "VmRSS:")
}

/// Returns the peak resident memory of a process.
pub(crate) fn peak_kib(pid: u32) -> u64 {
    status_kib(pid, "VmHWM:")
}

/// The resident memory without the program's own pages, which the kernel can drop.
pub(crate) fn anonymous_kib(pid: u32) -> u64 {
    status_kib(pid, "RssAnon:")
}

fn status_kib(pid: u32, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with(field)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Describes the machine by its number of cores.
pub(crate) fn machine() -> String {
    format!("on {} cores", std::thread::available_parallelism().map_or(0, usize::from))
}

/// Prints the ratio of two cases' mean rates, with its standard error. Each round has the rates of all cases.
pub(crate) fn ratio(what: &str, rounds: &[Vec<f64>], above: usize, below: usize) {
    let count = rounds.len() as f64;
    let mean = |of: &dyn Fn(&Vec<f64>) -> f64| rounds.iter().map(of).sum::<f64>() / count;
    let (upper, lower) = (mean(&|rates| rates[above]), mean(&|rates| rates[below]));
    let ratio = upper / lower;
    let error = (mean(&|rates| (rates[above] - ratio * rates[below]).powi(2)) / (count - 1.0)).sqrt() / lower;
    figure(what, &format!("{upper:.0} / {lower:.0} = {ratio:.3} ± {error:.3}"));
}
