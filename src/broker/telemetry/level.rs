//! The log level, which an operator can change for a limited time. Like the log itself, it belongs to the process.

use std::io;
use std::ops::RangeInclusive;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, TryRecvError, channel};
use std::time::Duration;

use parking_lot::Mutex;
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::{EnvFilter, Registry, reload};

use oncelog_clock::Clock;

/// These libraries log every statement and retry, and the broker reports their errors itself. `log.level` can name them.
const SILENCED: &str = "tokio_postgres=off,object_store=off";
/// At the level `debug`, these would bury the broker's lines under several for each call of the bucket.
const HTTP_LIBRARIES: &str = "hyper=info,h2=info,reqwest=info,rustls=info,";
/// A temporary level must not hide what operators do meanwhile.
const AUDIT: &str = "oncelog::audit=info";
const MAX_LEVEL_BYTES: usize = 1_024;
/// Debug lines are not throttled, so a forgotten level could fill the disk.
const DURATIONS_MS: RangeInclusive<i64> = 1_000..=86_400_000;

static OF_PROCESS: OnceLock<LogLevel> = OnceLock::new();

#[derive(Debug, thiserror::Error)]
pub enum LevelError {
    #[error(
        "the level must be error, warn, info, debug or trace, or up to {MAX_LEVEL_BYTES} bytes of directives like \
         info,oncelog_runtime=debug"
    )]
    Level,
    #[error("the duration must be between 1 second and 24 hours")]
    Duration,
    #[error("{0}")]
    Directive(#[from] ParseError),
    #[error("the thread that ends the change cannot start: {0}")]
    Timer(#[from] io::Error),
    #[error("the log does not take the new level: {0}")]
    Reload(#[from] reload::Error),
}

#[derive(Debug, Clone)]
pub struct TemporaryLevel {
    pub level: String,
    pub until_wall_ms: i64,
}

pub struct LogLevel {
    /// The setting `log.level`.
    pub configured: String,
    filter: reload::Handle<EnvFilter, Registry>,
    /// Dropping the sender cancels the end of that level.
    temporary: Mutex<Option<(TemporaryLevel, Sender<()>)>>,
}

fn filter_of(level: &str) -> Result<EnvFilter, ParseError> {
    let quieter =
        if level.split(',').any(|directive| directive.eq_ignore_ascii_case("debug")) { HTTP_LIBRARIES } else { "" };
    EnvFilter::try_new(format!("{SILENCED},{quieter}{level}"))
}

impl LogLevel {
    /// Returns the filter for the lines of this process.
    pub(super) fn install(configured: &str) -> Result<reload::Layer<EnvFilter, Registry>, ParseError> {
        let (layer, filter) = reload::Layer::new(filter_of(configured)?);
        OF_PROCESS.get_or_init(|| Self { configured: configured.to_owned(), filter, temporary: Mutex::default() });
        Ok(layer)
    }

    /// Returns `None` if logging was not started, as for a broker inside a test.
    pub fn of_process() -> Option<&'static Self> {
        OF_PROCESS.get()
    }

    pub fn temporary(&self) -> Option<TemporaryLevel> {
        self.temporary.lock().as_ref().map(|(temporary, _)| temporary.clone())
    }

    /// Replaces any earlier change. After an error, nothing has changed.
    pub fn change(&'static self, level: &str, duration_ms: i64) -> Result<(), LevelError> {
        // A directive for a span or a field would be more specific than that of the audit log.
        if level.len() > MAX_LEVEL_BYTES || level.contains('[') || !oncelog_config::is_level(level) {
            return Err(LevelError::Level);
        }
        if !DURATIONS_MS.contains(&duration_ms) {
            return Err(LevelError::Duration);
        }
        let filter = filter_of(&format!("{level},{AUDIT}"))?;
        let (cancel, canceled) = channel();
        let mut temporary = self.temporary.lock();
        std::thread::Builder::new().name("log-level".to_owned()).spawn(move || {
            if let Err(error) = self.end_after(Duration::from_millis(duration_ms.unsigned_abs()), &canceled) {
                tracing::error!(%error, "the temporary log level stays until a restart");
            }
        })?;
        self.filter.reload(filter)?;
        let until_wall_ms = Clock::system().wall_ms() + duration_ms;
        *temporary = Some((TemporaryLevel { level: level.to_owned(), until_wall_ms }, cancel));
        Ok(())
    }

    fn end_after(&self, duration: Duration, canceled: &Receiver<()>) -> Result<(), LevelError> {
        let is_due = canceled.recv_timeout(duration) == Err(RecvTimeoutError::Timeout);
        let mut temporary = self.temporary.lock();
        // Another change may have come before the lock was free.
        if is_due && canceled.try_recv() == Err(TryRecvError::Empty) {
            tracing::info!(target: "oncelog::audit", log_level = self.configured, "the temporary log level ends");
            self.filter.reload(filter_of(&self.configured)?)?;
            *temporary = None;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn debug_leaves_out_the_http_libraries_unless_it_names_them() {
        for (level, target, line, is_logged) in [
            ("debug", "hyper_util::client::legacy::pool", Level::DEBUG, false),
            ("oncelog_store=warn,debug", "h2::codec", Level::DEBUG, false),
            ("debug", "reqwest::connect", Level::DEBUG, false),
            ("debug", "rustls::client", Level::WARN, true),
            ("debug", "oncelog_http::admin", Level::DEBUG, true),
            ("debug,reqwest=debug", "reqwest::connect", Level::DEBUG, true),
            ("trace", "h2::codec", Level::DEBUG, true),
            ("error", "rustls::client", Level::WARN, false),
        ] {
            let targets: Targets = filter_of(level).unwrap().to_string().parse().unwrap();
            assert_eq!(targets.would_enable(target, &line), is_logged, "{level}: {target}");
        }
    }

    #[test]
    fn no_text_panics_and_a_valid_level_gives_a_filter() {
        let pieces =
            ["", " ", "\u{a0}", "\u{3000}", "\n", "é", "h2", "oncelog::net", "info", ",", "=", "[", "]", "[{", "}]"];
        let mut fronts = vec![String::new()];
        for _ in 0..4 {
            fronts = fronts.iter().flat_map(|front| pieces.map(|piece| format!("{front}{piece}"))).collect();
        }
        for front in fronts {
            let level = format!("{front}=debug");
            assert!(!oncelog_config::is_level(&level) || filter_of(&level).is_ok(), "{level:?}");
        }
    }
}
