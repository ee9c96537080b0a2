//! Reads schemas from a registry with Confluent's API, and keeps them in a bounded cache.
//!
//! A lookup runs in a task of its own, so a reader waits only as long as it likes. After a lookup has found the registry
//! away, nobody waits for a while.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::header::ACCEPT;
use reqwest::{Client, StatusCode, Url};
use serde::Deserialize;
use tokio::sync::watch;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, timeout};

use oncelog_auth::web;
use oncelog_config::SchemaRegistry;
use oncelog_engine::{SortedMap, SortedSet};

use super::schema::{Parts, Purpose, Schema, SchemaSource};

/// The limit for a schema together with its references.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_SCHEMA_BYTES: usize = 512 << 10;
const MAX_REFUSAL_BYTES: usize = 16 << 10;
const MAX_REFERENCES: usize = 64;
const LOOKUPS_AT_ONCE: usize = 4;
const MAX_CACHED: usize = 256;
/// An id keeps its schema, unless the registry is emptied.
const KEEP: Duration = Duration::from_secs(300);
const KEEP_FAILURE: Duration = Duration::from_secs(5);
const MISSING: &str = "the schema registry does not have";

pub(super) type Found = Result<Arc<Loaded>, Failure>;
/// Each context of a registry counts its own ids, and the subject tells which is meant.
type Key = (i32, String);

pub(super) struct Loaded {
    id: i32,
    pub(super) schema: Schema,
    /// Whether serializers encrypt some of a value's fields, or all of it.
    pub(super) is_encrypted: bool,
    /// About its size.
    bytes: usize,
}

pub struct RegistryClient {
    shared: Arc<Shared>,
    /// Dropping the registry ends them.
    lookups: Mutex<JoinSet<()>>,
}

struct Shared {
    settings: SchemaRegistry,
    url: Url,
    client: Client,
    /// The limit on the size of all cached schemas.
    max_bytes: usize,
    cache: watch::Sender<Cache>,
}

#[derive(Default)]
struct Cache {
    known: SortedMap<Key, Known>,
    pending: SortedSet<Key>,
    /// Why the last lookup got no usable answer, and when.
    outage: Option<(String, Instant)>,
}

struct Known {
    found: Found,
    bytes: usize,
    until: Instant,
}

/// Each text ends a sentence about a value.
#[derive(Debug, Clone)]
pub(super) enum Failure {
    /// It concerns every schema.
    Away(String),
    /// The registry may give this schema later.
    Unanswered(String),
    OfSchema(String),
}

#[derive(Clone, Copy)]
pub(super) enum Wanted<'a> {
    /// An id, and the usual subject of the place where it stands.
    Id(i32, &'a str),
    /// The latest version of a subject.
    Latest(&'a str),
}

/// The registry's answer about an id, or about a version of a subject.
#[derive(Deserialize)]
struct Registered {
    /// Only the answer about a subject has it.
    id: Option<i32>,
    schema: String,
    #[serde(rename = "schemaType")]
    kind: Option<String>,
    references: Option<Vec<Reference>>,
    subject: Option<String>,
    #[serde(rename = "ruleSet")]
    rules: Option<RuleSet>,
}

/// Rules for migration are left out, because no serializer runs them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RuleSet {
    domain_rules: Option<Vec<Rule>>,
    encoding_rules: Option<Vec<Rule>>,
}

#[derive(Deserialize)]
struct Rule {
    name: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    mode: Option<String>,
    disabled: Option<bool>,
}

impl RuleSet {
    /// The rules that a serializer runs before it writes.
    fn for_writing(self) -> Vec<Rule> {
        let all = [self.domain_rules, self.encoding_rules].into_iter().flatten().flatten();
        all.filter(|rule| rule.disabled != Some(true) && rule.mode.as_deref() != Some("READ")).collect()
    }
}

/// A subject without a context is in that of the schema which refers to it. A context is written `:.name:subject`.
fn in_context_of(parent: &str, subject: &str) -> String {
    match parent.strip_prefix(":.").and_then(|rest| rest.split_once(':')) {
        Some((context, _)) if !subject.starts_with(":.") => format!(":.{context}:{subject}"),
        Some(_) | None => subject.to_owned(),
    }
}

/// A registry adds two digits to the status when a schema, a subject or a version is missing.
#[derive(Deserialize)]
struct Refused {
    error_code: i32,
}

#[derive(Deserialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

impl RegistryClient {
    /// Sends nothing yet. Fails if the address or the CA file is unusable.
    pub fn new(settings: &SchemaRegistry, max_bytes: usize) -> Result<Self, String> {
        let wrong = |why| format!("the schema registry cannot be used: {why}");
        let url: Url = settings.url.parse().map_err(|error| wrong(format!("its address is not a URL: {error}")))?;
        let client = web::client(&url, settings.ca_file.as_deref(), None).map_err(wrong)?;
        let shared = Shared { settings: settings.clone(), url, client, max_bytes, cache: watch::Sender::default() };
        Ok(Self { shared: Arc::new(shared), lookups: Mutex::default() })
    }

    pub(super) async fn schema(&self, key: &Key, patience: Duration) -> Found {
        let mut changes = self.shared.cache.subscribe();
        let wait = async {
            loop {
                match self.cached_or_ask(key) {
                    Some(found) => return Some(found),
                    None => changes.changed().await.ok()?,
                }
            }
        };
        let found = timeout(patience, wait).await.unwrap_or_default();
        found.unwrap_or_else(|| Err(Failure::Unanswered("the schema registry has not responded yet".to_owned())))
    }

    /// Passes the cache by, because a subject gets new versions. Also returns the schema's id.
    pub(super) async fn load_for_writing(&self, wanted: Wanted<'_>) -> Result<(i32, Schema), String> {
        match self.shared.load_in_time(wanted, Purpose::Writing).await {
            Ok(Loaded { id, schema, .. }) => Ok((id, schema)),
            Err(Failure::Away(why) | Failure::Unanswered(why) | Failure::OfSchema(why)) => Err(why),
        }
    }

    /// Starts a lookup if one is due. A schema that has expired serves until it is replaced.
    fn cached_or_ask(&self, key: &Key) -> Option<Found> {
        let now = Instant::now();
        let mut answer = None;
        self.shared.cache.send_if_modified(|cache| {
            let known = cache.known.get(key);
            let is_resting = cache.outage.as_ref().is_some_and(|(_, at)| now < *at + KEEP_FAILURE);
            let is_due = known.is_none_or(|known| known.until <= now) && !is_resting;
            answer = known.filter(|known| known.found.is_ok() || !is_due).map(|known| known.found.clone());
            let outage = cache.outage.as_ref().filter(|_| is_resting);
            answer = answer.take().or_else(|| outage.map(|(why, _)| Err(Failure::Away(why.clone()))));
            if is_due && cache.pending.len() < LOOKUPS_AT_ONCE && cache.pending.insert(key.clone()) {
                let mut lookups = self.lookups.lock();
                while lookups.try_join_next().is_some() {}
                lookups.spawn(Arc::clone(&self.shared).look_up(key.clone()));
            }
            false
        });
        answer
    }
}

impl Shared {
    async fn load_in_time(&self, wanted: Wanted<'_>, purpose: Purpose) -> Result<Loaded, Failure> {
        let silent = || Failure::Away(format!("the schema registry has not responded within {LOOKUP_TIMEOUT:?}"));
        timeout(LOOKUP_TIMEOUT, self.load(wanted, purpose)).await.unwrap_or_else(|_| Err(silent()))
    }

    async fn look_up(self: Arc<Self>, key: Key) {
        let loaded = self.load_in_time(Wanted::Id(key.0, &key.1), Purpose::Reading).await;
        self.cache.send_modify(|cache| {
            let now = Instant::now();
            cache.pending.remove(&key);
            let known = match loaded {
                // An expired schema is better than none while the registry is in trouble.
                Err(Failure::Unanswered(_)) if cache.keep_serving(&key, now + KEEP_FAILURE) => return,
                Ok(loaded) => Known { bytes: loaded.bytes, found: Ok(Arc::new(loaded)), until: now + KEEP },
                Err(why @ (Failure::OfSchema(_) | Failure::Unanswered(_))) => {
                    Known { found: Err(why), bytes: 0, until: now + KEEP_FAILURE }
                }
                Err(Failure::Away(why)) => {
                    if cache.outage.replace((why.clone(), now)).is_none() {
                        tracing::warn!("values are not decoded: {why}");
                    }
                    return;
                }
            };
            cache.outage = None;
            cache.make_room(self.max_bytes.saturating_sub(known.bytes));
            cache.known.insert(key, known);
        });
    }

    async fn load(&self, wanted: Wanted<'_>, purpose: Purpose) -> Result<Loaded, Failure> {
        let mut room = MAX_SCHEMA_BYTES.min(self.max_bytes);
        let (id, main, subject) = match wanted {
            Wanted::Id(id, subject) => {
                let path = ["schemas", "ids", &id.to_string()];
                let main = match self.get(&path, Some(("subject", subject)), "this schema", &mut room).await {
                    // The subject is only a guess, and a registry may look nowhere else.
                    Err(Failure::OfSchema(why)) if why.starts_with(MISSING) => {
                        self.get(&path, None, "this schema", &mut room).await
                    }
                    main => main,
                };
                (id, main?, subject)
            }
            Wanted::Latest(subject) => {
                let what = format!("the subject {subject:.100}");
                let main = self.get(&["subjects", subject, "versions", "latest"], None, &what, &mut room).await?;
                (
                    main.id.ok_or_else(|| Failure::Unanswered(format!("the registry gives no id for {what}")))?,
                    main,
                    subject,
                )
            }
        };
        let subject = in_context_of(subject, main.subject.as_deref().unwrap_or(subject));
        let rules = main.rules.map(RuleSet::for_writing).unwrap_or_default();
        if let Some(Rule { name, kind, .. }) = rules.first().filter(|_| purpose == Purpose::Writing) {
            let [name, kind] = [name, kind].map(|text| text.as_deref().unwrap_or_default());
            return Err(Failure::OfSchema(format!(
                "its schema has the rule {name:.100} ({kind:.100}), and oncelog cannot run rules: write with a serializer"
            )));
        }
        let is_encrypted = rules.iter().any(|rule| rule.kind.as_ref().is_some_and(|kind| kind.starts_with("ENCRYPT")));
        let kind = main.kind.unwrap_or_else(|| "AVRO".to_owned());
        let wanted = main.references.filter(|_| kind != "JSON" || purpose == Purpose::Writing).unwrap_or_default();
        let references = self.references(subject, wanted, &mut room).await?;
        let bytes = main.schema.len() + references.iter().map(|source| source.text.len()).sum::<usize>();
        let parse = move || {
            let mut parts = Parts::default();
            let schema = Schema::parse(&kind, &main.schema, &references, purpose, &mut parts)?;
            Ok(Loaded { id, schema, is_encrypted, bytes: bytes.max(parts.bytes()) })
        };
        let parsed = spawn_blocking(parse).await;
        parsed.unwrap_or_else(|_| Err("the broker is stopping".to_owned())).map_err(Failure::OfSchema)
    }

    /// Returns each schema once, after those that it refers to.
    async fn references(
        &self,
        of: String,
        direct: Vec<Reference>,
        room: &mut usize,
    ) -> Result<Vec<SchemaSource>, Failure> {
        let mut seen = SortedSet::new();
        let mut sources = Vec::new();
        let mut path = vec![(None, of, direct.into_iter())];
        while let Some((_, parent, wanted)) = path.last_mut() {
            let Some(Reference { name, subject, version }) = wanted.next() else {
                sources.extend(path.pop().and_then(|(source, ..)| source));
                continue;
            };
            let subject = in_context_of(parent, &subject);
            if !seen.insert((name.clone(), subject.clone(), version)) {
                continue;
            } else if seen.len() > MAX_REFERENCES {
                return Err(Failure::OfSchema(format!("its schema has more than {MAX_REFERENCES} references")));
            }
            let what = format!("version {version} of {subject:.100}, to which its schema refers");
            // A subject may be soft-deleted while records still need it.
            let place = ["subjects", &subject, "versions", &version.to_string()];
            let found = self.get(&place, Some(("deleted", "true")), &what, room).await?;
            path.push((
                Some(SchemaSource { name, text: found.schema }),
                subject,
                found.references.unwrap_or_default().into_iter(),
            ));
        }
        Ok(sources)
    }

    async fn get(
        &self,
        path: &[&str],
        query: Option<(&str, &str)>,
        what: &str,
        room: &mut usize,
    ) -> Result<Registered, Failure> {
        let mut url = self.url.clone();
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.pop_if_empty().extend(path);
        }
        if let Some((name, value)) = query {
            url.query_pairs_mut().append_pair(name, value);
        }
        let request = self.client.get(url).header(ACCEPT, "application/vnd.schemaregistry.v1+json, application/json");
        let request = match (&self.settings.user, self.settings.password.as_ref().map(|secret| secret.expose())) {
            (Some(user), password) => request.basic_auth(user, password),
            (None, Some(token)) => request.bearer_auth(token),
            (None, None) => request,
        };
        let away = |why| Failure::Away(format!("the schema registry cannot be reached: {why}"));
        let response = request.send().await.map_err(|error| away(web::explain(&error)))?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => {
                let body = web::body(response, MAX_REFUSAL_BYTES).await.map_err(away)?.unwrap_or_default();
                return Err(match serde_json::from_slice(&body) {
                    Ok(Refused { error_code: 40_400..40_500 }) => Failure::OfSchema(format!("{MISSING} {what}")),
                    Ok(_) | Err(_) => {
                        Failure::Unanswered("the schema registry does not know the path: check its address".to_owned())
                    }
                });
            }
            StatusCode::UNAUTHORIZED => {
                return Err(Failure::Away("the schema registry refuses the credentials".to_owned()));
            }
            status => {
                return Err(Failure::Unanswered(format!("the schema registry responds with {status} for {what}")));
            }
        }
        let too_long = || Failure::OfSchema("its schema is too long".to_owned());
        let body = web::body(response, *room).await.map_err(away)?.ok_or_else(too_long)?;
        *room -= body.len();
        serde_json::from_slice(&body)
            .map_err(|_| Failure::Unanswered("the registry's response is not a schema".to_owned()))
    }
}

impl Cache {
    /// Returns whether the id has a schema.
    fn keep_serving(&mut self, key: &Key, until: Instant) -> bool {
        self.known.get_mut(key).filter(|known| known.found.is_ok()).map(|known| known.until = until).is_some()
    }

    /// Evicts what expires first, so failures go before schemas.
    fn make_room(&mut self, max_bytes: usize) {
        while self.known.len() >= MAX_CACHED || self.known.values().map(|known| known.bytes).sum::<usize>() > max_bytes
        {
            let Some(key) = self.known.iter().min_by_key(|(_, known)| known.until).map(|(key, _)| key.clone()) else {
                return;
            };
            self.known.remove(&key);
        }
    }
}
