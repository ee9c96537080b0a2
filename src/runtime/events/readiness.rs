//! Whether the broker can serve clients.

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Readiness {
    pub ready: bool,
    /// One line for each problem. While the broker is ready, these are warnings.
    pub reasons: Vec<String>,
}

impl Readiness {
    pub fn with_warning(mut self, warning: Option<String>) -> Self {
        self.reasons.extend(warning);
        self
    }
}
