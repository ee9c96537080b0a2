//! The coordinator in figures, for the metrics.

/// The coordinator in figures.
#[derive(Debug, Clone, Default)]
pub struct CoordinatorGauges {
    /// Transactional ids by state, in the order of `Shown::ALL`.
    pub txns: [u64; 6],
    /// Start of the oldest open transaction, wall clock.
    pub oldest_open_wall_ms: Option<i64>,
    /// How long the oldest has been open, in milliseconds, over any restart.
    pub oldest_open_age_ms: i64,
    /// Markers not yet on disk.
    pub markers_pending: u64,
    /// Age of the oldest such, in milliseconds.
    pub oldest_marker_ms: i64,
    /// Offsets that wait for a decision or its markers.
    pub pending_offsets: u64,
    /// Transactional ids.
    pub ids: u64,
    /// Those with few epochs left.
    pub exhausted_soon: u64,
    /// Groups by state, in the order of `STATE_NAMES`.
    pub groups: [u64; 4],
    /// Their members.
    pub members: u64,
}
