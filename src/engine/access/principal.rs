//! The identity that a request is made under.

use std::fmt;
use std::sync::Arc;

/// Clients always have the type `User`, so none of them can get this name.
const OPERATOR: &str = "Operator:local";

/// A type and a name, such as `User:alice`. Principals are compared exactly, with case and white space.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal(Arc<str>);

impl Principal {
    /// An authenticated user.
    pub fn user(name: &str) -> Self {
        Self(format!("User:{name}").into())
    }

    /// A client that did not authenticate.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// The operator, who acts through the configuration, on loopback or with the admin token. ACLs do not apply to it.
    pub fn operator() -> Self {
        Self(OPERATOR.into())
    }

    /// Parses `Type:name`. It never returns the operator.
    pub fn parse(text: &str) -> Option<Self> {
        (text.contains(':') && text != OPERATOR).then(|| Self(text.into()))
    }

    pub fn is_operator(&self) -> bool {
        self.as_str() == OPERATOR
    }

    /// The type and the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name without the type.
    pub fn name(&self) -> &str {
        self.0.split_once(':').map_or("", |(_, name)| name)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
