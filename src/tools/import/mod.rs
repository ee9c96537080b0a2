//! `oncelog import` copies a running Kafka into a data directory. It only reads the source.
//!
//! 1. It checks the directory, and reads everything but the records once, so that a missing right shows at once.
//! 2. A *pass* (`passes.rs`) brings topics and logs up to the source's ends. `--follow` repeats that for ever.
//! 3. The *last pass* (`last_pass.rs`) makes sure that the source is at rest, and stores the rest of its state (`source_rows.rs`).
//! 4. `--verify` then compares both sides record by record (`verify.rs`).
//!
//! A kill or a power cut may come at any time. No broker starts until the last pass has removed `import.unfinished`.

mod compare;
mod failure;
mod last_pass;
mod listing;
mod log_copy;
mod passes;
mod queues;
mod retries;
mod selection;
mod source_rows;
mod target;
#[cfg(test)]
mod tests;
mod topics;
mod verify;

use std::path::Path;
use std::time::Duration;

use oncelog_client::{BootstrapOptions, ClusterClient};
use oncelog_clock::Clock;
use oncelog_config::Config;
use oncelog_store::names::IMPORT_UNFINISHED;

use super::progress::{ProgressLine, warn};
use super::size;
use failure::Failure;
use futures_util::future::LocalBoxFuture;
use listing::Asked;
use passes::{Copier, Depth};
use retries::RetryPolicy;
pub use selection::{ImportSelection, OptionalImport};
use source_rows::SourceState;
use target::Target;
use verify::Verifier;

const FOLLOW_PAUSE: Duration = Duration::from_secs(1);

/// One run of `oncelog import`.
#[expect(clippy::struct_excessive_bools, reason = "the options are independent")]
pub struct Importer {
    pub source: BootstrapOptions,
    pub selection: ImportSelection,
    pub follow: bool,
    pub even_active: bool,
    pub verify: bool,
    pub timeout: Duration,
}

impl Importer {
    /// Returns the report.
    pub fn run<'a>(&'a self, config: &'a Config, root: &'a Path) -> LocalBoxFuture<'a, Result<String, String>> {
        Box::pin(self.import_and_compare(config, root))
    }

    async fn import_and_compare(&self, config: &Config, root: &Path) -> Result<String, String> {
        let mut report = String::new();
        if !(self.verify && target::is_finished(root)) {
            report = Box::pin(self.import(root, config)).await.map_err(|failure| failure.to_string())?;
        }
        if !self.verify {
            return Ok(report);
        }
        match Box::pin(self.compare(root, config)).await {
            Ok(verified) => Ok(report + &verified),
            Err(failure) if report.is_empty() => Err(failure.to_string()),
            Err(failure) => Err(format!("{failure}\nbefore that, this was {}", report.trim_end())),
        }
    }

    async fn connect(&self) -> Result<ClusterClient, Failure> {
        ClusterClient::connect(&self.source, "oncelog-import", self.timeout).await.map_err(Failure::to_connect)
    }

    async fn compare(&self, root: &Path, config: &Config) -> Result<String, Failure> {
        let verifier = Verifier {
            source: self.connect().await?,
            selection: &self.selection,
            levels: config.broker_levels(),
            clock: Clock::system(),
            timeout: self.timeout,
        };
        verifier.run(root).await
    }

    /// Reads everything but the records once, and returns the source's cluster id.
    async fn check_source(&self, source: &mut ClusterClient, root: &Path, config: &Config) -> Result<String, Failure> {
        let id = source.id().await?;
        let topics = listing::selected(source, &id, &self.selection, Asked::OneBroker).await?;
        if root.join(IMPORT_UNFINISHED).exists() {
            listing::require_any(&topics)?;
        }
        topics::preflight(source, &topics, &self.selection, &config.broker_levels()).await?;
        SourceState::read(source, &self.selection, config).await?;
        if !listing::require_visible(source, &topics, &self.selection).await? && self.selection.topics.is_empty() {
            warn(
                "it is unknown whether the source hides topics from the user, which needs Describe on the cluster to tell",
            );
        }
        Ok(id)
    }

    async fn import(&self, root: &Path, config: &Config) -> Result<String, Failure> {
        target::refuse_other_data(root)?;
        let mut source = self.connect().await?;
        let clock = Clock::system();
        let limit = (!self.follow).then_some(self.timeout);
        let mut retries = RetryPolicy::new(&clock, limit);
        let display = ProgressLine::new(clock.clone());
        let source_id = loop {
            match self.check_source(&mut source, root, config).await {
                Ok(id) => break id,
                Err(failure) => retries.wait(failure, &display).await?,
            }
        };
        let target = Target::open(root, &source_id, clock.now().wall_ms)?;
        let mut copier = Copier::new(source, target, &self.selection, config.broker_levels(), clock, limit);
        copier.pass(Depth::Thorough).await?;
        if !self.follow {
            return last_pass::run(copier, config, self.even_active).await;
        }
        let mut told_bytes = None;
        loop {
            if told_bytes.replace(copier.bytes) != Some(copier.bytes) {
                let copied = size::decimal(copier.bytes);
                copier
                    .display
                    .stage(&format!("caught up: {copied} copied; stop the clients, and run this without --follow"));
            }
            tokio::time::sleep(FOLLOW_PAUSE).await;
            copier.pass(Depth::Quick).await?;
        }
    }
}
