//! Kafka's enumerations for ACLs and credentials (S-861, A-371). Their codes are used on the wire and in `meta.db`.

use std::fmt;

macro_rules! coded {
    ($(#[$doc:meta])* $kind:ident { $($variant:ident = $code:literal $(as $name:literal)?,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $kind {
            $(#[doc = concat!("Kafka's code ", $code, ".")] $variant,)+
        }

        impl $kind {
            /// Every value, in the order of their codes.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Kafka's code.
            pub const fn code(self) -> i8 {
                match self { $(Self::$variant => $code,)+ }
            }

            /// The value with this code. UNKNOWN and ANY are not values.
            pub fn from_code(code: i8) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| value.code() == code)
            }

            /// The name that Kafka's tools use.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => coded!(@name $variant $($name)?),)+ }
            }

            /// The value with this name. Case, hyphens and underscores are ignored.
            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|value| folded(value.name()).eq(folded(name)))
            }
        }

        impl fmt::Display for $kind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    };
    (@name $variant:ident) => { stringify!($variant) };
    (@name $variant:ident $name:literal) => { $name };
}

fn folded(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(|byte| !b"-_".contains(byte)).map(|byte| byte.to_ascii_lowercase())
}

coded! {
    /// The kind of thing that an ACL protects.
    ResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

coded! {
    /// What is done to a resource.
    Operation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

coded! {
    /// Whether an ACL has a resource's whole name or its beginning.
    PatternType {
        Literal = 3,
        Prefixed = 4,
    }
}

coded! {
    Permission {
        Deny = 2,
        Allow = 3,
    }
}

coded! {
    /// The hash function of a SCRAM credential.
    ScramMechanism {
        Sha256 = 1 as "SCRAM-SHA-256",
        Sha512 = 2 as "SCRAM-SHA-512",
    }
}

impl ResourceType {
    /// The operations that mean something for this type. An ACL may name others too (S-871).
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::*;
        match self {
            Self::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

impl ScramMechanism {
    /// The length of a salted password, and of each key.
    pub const fn key_bytes(self) -> usize {
        match self {
            Self::Sha256 => 32,
            Self::Sha512 => 64,
        }
    }
}
