//! The calls of the bucket, on S3.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use object_store::aws::AmazonS3;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt};
use tokio::runtime::{Builder, Handle, Runtime};

use oncelog_cluster::backend::{BucketObjects, ListedObject, Outage, Unavailable};

use super::check_name;
use super::failure::Failure;
use super::keys::RenewedKeys;
use super::role_keys::RoleKeys;

/// A caller signs its request and gathers the answer on its own thread. The runtime's one thread moves the bytes.
pub(super) struct S3 {
    store: AmazonS3,
    prefix: Path,
    /// The beginning of a sentence about the bucket.
    title: String,
    keys: Keys,
    keeps_versions: AtomicBool,
    handle: Handle,
    runtime: Option<Runtime>,
}

/// Where the keys come from.
pub(super) enum Keys {
    Fixed,
    Files(Arc<RenewedKeys>),
    Role(Arc<RoleKeys>),
}

impl From<object_store::Error> for Failure {
    fn from(error: object_store::Error) -> Self {
        Self::of_library(&error)
    }
}

impl S3 {
    pub(super) fn new(store: AmazonS3, prefix: Path, title: String, keys: Keys) -> Result<Self, String> {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).max_blocking_threads(4).thread_name("bucket").enable_all().build();
        let runtime = runtime.map_err(|error| format!("the thread for the bucket cannot be started: {error}"))?;
        let handle = runtime.handle().clone();
        Ok(Self { store, prefix, title, keys, keeps_versions: AtomicBool::new(false), handle, runtime: Some(runtime) })
    }

    fn call<T>(&self, action: &str, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Unavailable> {
        let mut failed_renewal = None;
        match &self.keys {
            Keys::Fixed => {}
            // `keys_fingerprint` reports a file that is unusable.
            Keys::Files(keys) => drop(keys.reload()),
            Keys::Role(keys) => failed_renewal = self.handle.block_on(keys.renew())?,
        }
        self.handle.block_on(work).map_err(|failure| {
            let why = format!("{} {}", self.title, failure.predicate(action));
            match failed_renewal {
                // The keys have probably expired, so the refusal lasts only as long as the outage of their service.
                Some(renewal) if failure.outage() == Outage::Lasting => {
                    Unavailable { why: format!("{}; with the last keys, {why}", renewal.why), ..renewal }
                }
                Some(_) | None => Unavailable { why, outage: failure.outage() },
            }
        })
    }

    fn path(&self, name: &str) -> Result<Path, Unavailable> {
        check_name(name)?;
        let path = Path::parse(format!("{}/{name}", self.prefix));
        path.map_err(|_| Unavailable::lasting(format!("{name:?} is not a valid name in the bucket")))
    }

    async fn read(&self, path: &Path, range: Option<Range<u64>>) -> Result<Option<Bytes>, Failure> {
        // HTTP has no empty range, and the caller must still learn whether the object exists.
        let is_empty = range.as_ref().is_some_and(Range::is_empty);
        let range = if is_empty { Some(0..1) } else { range };
        match self.store.get_opts(path, GetOptions::new().with_range(range)).await.map_err(Failure::from) {
            Ok(_) if is_empty => Ok(Some(Bytes::new())),
            Ok(found) => Ok(Some(found.bytes().await?)),
            Err(failure) if failure.has_code("InvalidRange") => Ok(Some(Bytes::new())),
            // Some servers say this of a missing bucket too, which a listing reveals.
            Err(failure) if failure.has_code("NoSuchKey") => self.is_listed(path).await.map(|_| None),
            // Some versions of Ceph say this of a missing object.
            Err(failure) if failure.has_code("AccessDenied") => match self.is_listed(path).await {
                Ok(false) => Ok(None),
                Ok(true) | Err(_) => Err(failure),
            },
            Err(failure) => Err(failure),
        }
    }

    /// Foreign keys may begin with the object's name. Only a page that lacks it and is also the last one says no.
    async fn is_listed(&self, path: &Path) -> Result<bool, Failure> {
        let page = self.store.list_paginated(Some(path.as_ref()), PaginatedListOptions::default()).await?;
        Ok(page.result.objects.iter().any(|object| object.location == *path) || page.page_token.is_some())
    }

    /// A server with real directories goes on listing one after its last object is deleted.
    async fn has_objects(&self, folder: &Path) -> Result<bool, Failure> {
        let mut found = self.store.list(Some(folder));
        while let Some(object) = found.try_next().await? {
            if below(folder, &object.location).is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Some servers report an object that does not exist.
    async fn remove(&self, paths: Vec<Path>) -> Result<(), Failure> {
        let mut outcomes = self.store.delete_stream(stream::iter(paths).map(Ok).boxed());
        while let Some(outcome) = outcomes.next().await {
            if let Some(error) = outcome.err().filter(|error| !is_missing(error)) {
                return Err(error.into());
            }
        }
        Ok(())
    }
}

/// For a deletion of many objects, the library passes on the code only as text.
fn is_missing(error: &object_store::Error) -> bool {
    Failure::of_library(error).has_code("NoSuchKey") || error.to_string().contains("NoSuchKey")
}

/// Returns the part of `path` below `folder`, if it is a name that the other calls take.
fn below<'a>(folder: &Path, path: &'a Path) -> Option<&'a str> {
    let rest = path.as_ref().strip_prefix(folder.as_ref())?;
    let name = if folder.as_ref().is_empty() { rest } else { rest.strip_prefix('/')? };
    check_name(name).is_ok().then_some(name)
}

impl BucketObjects for S3 {
    fn put(&self, name: &str, bytes: Bytes) -> Result<(), Unavailable> {
        let path = self.path(name)?;
        let stored = self.call("write objects", async { Ok(self.store.put(&path, bytes.into()).await?) })?;
        // A bucket whose versioning is suspended gives this word as the version.
        self.keeps_versions.store(stored.version.is_some_and(|version| version != "null"), Ordering::Relaxed);
        Ok(())
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Unavailable> {
        let path = self.path(name)?;
        self.call("read and list objects", self.read(&path, range))
    }

    fn list(&self, folder: &str) -> Result<Vec<ListedObject>, Unavailable> {
        let folder = self.path(folder)?;
        self.call("list objects", async {
            let mut found = self.store.list(Some(&folder));
            let mut listed = Vec::new();
            while let Some(object) = found.try_next().await? {
                let name = below(&folder, &object.location);
                listed.extend(name.map(|name| ListedObject { name: name.to_owned(), bytes: object.size }));
            }
            listed.sort_unstable_by(|a, b| a.name.cmp(&b.name));
            Ok(listed)
        })
    }

    fn list_after(&self, folder: &str, after: &str, most: usize) -> Result<Vec<ListedObject>, Unavailable> {
        let after = self.path(&format!("{folder}/{after}"))?;
        let folder = self.path(folder)?;
        self.call("list objects", async {
            let mut found = self.store.list_with_offset(Some(&folder), &after);
            let mut listed = Vec::new();
            while listed.len() < most
                && let Some(object) = found.try_next().await?
            {
                // A server may not know where to begin.
                let name = below(&folder, &object.location).filter(|_| object.location.as_ref() > after.as_ref());
                listed.extend(name.map(|name| ListedObject { name: name.to_owned(), bytes: object.size }));
            }
            listed.sort_unstable_by(|a, b| a.name.cmp(&b.name));
            Ok(listed)
        })
    }

    fn folders(&self) -> Result<Vec<String>, Unavailable> {
        self.call("list objects", async {
            let mut names = Vec::new();
            for folder in self.store.list_with_delimiter(Some(&self.prefix)).await?.common_prefixes {
                let is_used = self.has_objects(&folder).await?;
                names.extend(below(&self.prefix, &folder).filter(|_| is_used).map(str::to_owned));
            }
            names.sort_unstable();
            Ok(names)
        })
    }

    fn delete(&self, names: &[String]) -> Result<(), Unavailable> {
        // One request takes a thousand names. The library would send twenty such requests at once.
        for names in names.chunks(1_000) {
            let paths = names.iter().map(|name| self.path(name)).collect::<Result<Vec<_>, _>>()?;
            self.call("delete objects", self.remove(paths))?;
        }
        Ok(())
    }

    fn keeps_versions(&self) -> bool {
        self.keeps_versions.load(Ordering::Relaxed)
    }

    fn keys_fingerprint(&self) -> Result<u64, String> {
        if let Keys::Files(keys) = &self.keys { keys.reload() } else { Ok(0) }
    }
}

impl Drop for S3 {
    /// A plain drop of the runtime would wait for a name lookup that hangs, and would panic in async code.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
