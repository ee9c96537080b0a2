//! Which users and ACLs the settings have last declared. They are deleted when the settings no longer name them, while
//! those that a command has created stay.

use std::sync::Arc;

use ring::digest::{SHA256, digest};

use super::Acl;
use crate::SortedSet;
use crate::fields::RowWriter;

type Digest = [u8; 16];

/// A sorted digest of each entry, so that its size is bounded by the limits on their numbers. It is stored, so the
/// digest of an entry must never change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeclaredAccess(Arc<[Digest]>);

impl DeclaredAccess {
    pub fn of<'a>(users: impl IntoIterator<Item = &'a str>, acls: impl IntoIterator<Item = &'a Acl>) -> Self {
        let digests: SortedSet<Digest> = users.into_iter().map(of_user).chain(acls.into_iter().map(of_acl)).collect();
        Self(digests.into_iter().collect())
    }

    pub fn has_user(&self, name: &str) -> bool {
        self.0.binary_search(&of_user(name)).is_ok()
    }

    pub fn has_acl(&self, acl: &Acl) -> bool {
        self.0.binary_search(&of_acl(acl)).is_ok()
    }

    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_flattened()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (digests, rest) = bytes.as_chunks();
        (rest.is_empty() && digests.is_sorted()).then(|| Self(digests.into()))
    }
}

fn of_user(name: &str) -> Digest {
    let mut out = RowWriter::versioned(0);
    out.text(name);
    shortened(&out.finish())
}

fn of_acl(Acl { resource_type, pattern, name, principal, host, operation, permission }: &Acl) -> Digest {
    let mut out = RowWriter::versioned(1);
    out.text(name).text(principal).text(host);
    for code in [resource_type.code(), pattern.code(), operation.code(), permission.code()] {
        out.u8(code.cast_unsigned());
    }
    shortened(&out.finish())
}

fn shortened(fields: &[u8]) -> Digest {
    digest(&SHA256, fields).as_ref().first_chunk().copied().unwrap_or_default()
}
