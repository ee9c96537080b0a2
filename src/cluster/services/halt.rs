//! Why a cluster is halted, and the words in which the database stores that.

/// Why no broker may serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HaltReason {
    /// The cluster has moved out of this database.
    Left,
    /// The adoption of a single node is not final.
    Draft,
    /// A restore has begun and not finished.
    Restoring,
    /// Confirmed data may be lost, as the text explains.
    Loss(String),
}

impl HaltReason {
    /// An unknown reason counts as a loss, after which a restore fences all clients.
    pub fn from_reason(stored: String) -> Self {
        let known = [Self::Left, Self::Draft, Self::Restoring].into_iter().find(|halt| halt.reason() == stored);
        known.unwrap_or(Self::Loss(stored))
    }

    /// These words are part of the database's format, so they must not change.
    pub fn reason(&self) -> &str {
        match self {
            Self::Left => "it has left this database",
            Self::Draft => "it is the draft of an adoption",
            Self::Restoring => "a restore has begun and not finished",
            Self::Loss(reason) => reason,
        }
    }

    pub(crate) fn needs_restore(&self) -> bool {
        match self {
            Self::Left | Self::Draft => false,
            Self::Restoring | Self::Loss(_) => true,
        }
    }

    /// Tells an operator what to do.
    pub fn advice(&self) -> String {
        let advice = match self {
            Self::Left => "Set cluster.database to the new one",
            Self::Draft => "Stop the single node, and run `oncelog cluster adopt` on its directory without --draft",
            Self::Restoring | Self::Loss(_) => "Run `oncelog cluster restore`",
        };
        format!("the cluster is halted, because {}. {advice}", self.reason())
    }
}

#[cfg(test)]
mod tests {
    use super::HaltReason;

    #[test]
    fn stored_reasons_keep_their_meaning() {
        for (stored, halt) in [
            ("it has left this database", HaltReason::Left),
            ("it is the draft of an adoption", HaltReason::Draft),
            ("a restore has begun and not finished", HaltReason::Restoring),
            ("it lacks frame 7", HaltReason::Loss("it lacks frame 7".to_owned())),
        ] {
            assert_eq!(halt.reason(), stored);
            assert_eq!(HaltReason::from_reason(stored.to_owned()), halt);
        }
    }
}
