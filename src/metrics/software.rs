//! Connections by the software of their clients.

use std::cmp::Reverse;

use parking_lot::Mutex;
use prometheus::{Error, IntGauge};

use oncelog_engine::SortedMap;

use super::Metrics;
use super::pairs::PairFamily;
use super::series::Registrar;
use super::topics::OTHER;

/// Clients choose these names, so only the most frequent get their own series.
const MAX_SERIES: usize = 50;
/// No software's name can contain parentheses.
const UNNAMED: &str = "(unknown)";

#[derive(Debug)]
pub(super) struct Software {
    connections: PairFamily<IntGauge>,
    /// Keeps a scrape from seeing a partial update.
    pub(super) filling: Mutex<()>,
}

impl Software {
    pub(super) fn new(registrar: &Registrar) -> Result<Self, Error> {
        let help = "Open connections by the software and version that their clients name; the 50 most frequent have their own series";
        let connections =
            registrar.open_pairs("client_connections", help, ["software", "version"], IntGauge::with_opts)?;
        connections.get([OTHER; 2])?;
        Ok(Self { connections, filling: Mutex::default() })
    }
}

impl Metrics {
    /// Takes the name and version of each connection. ApiVersions has checked that they are short and plain.
    pub fn set_client_software<'a>(
        &self,
        all: impl Iterator<Item = Option<&'a (String, String)>>,
    ) -> Result<(), Error> {
        let mut counts: SortedMap<[&str; 2], i64> = SortedMap::new();
        for software in all {
            *counts.entry(software.map_or([UNNAMED; 2], |(name, version)| [name, version])).or_default() += 1;
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_by_key(|(_, count)| Reverse(*count));
        let rest = counts.iter().skip(MAX_SERIES).map(|(_, count)| count).sum();
        let Software { connections, filling } = &self.software;
        let _held = filling.lock();
        connections.retain(|_| false);
        for (labels, count) in counts.into_iter().take(MAX_SERIES).chain([([OTHER; 2], rest)]) {
            connections.get(labels)?.set(count);
        }
        Ok(())
    }
}
