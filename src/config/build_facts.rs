//! What the program knows about how it was built.

/// Only the program's own crate knows these, so that another revision compiles no other crate again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BuildFacts {
    pub revision: &'static str,
    pub rustc: &'static str,
}

impl Default for BuildFacts {
    fn default() -> Self {
        Self { revision: "unknown", rustc: "unknown" }
    }
}
