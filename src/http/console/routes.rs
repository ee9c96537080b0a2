//! Parses the console's requests. Unknown parameters are refused, because an ignored filter would give wrong results.

use std::collections::BTreeMap;
use std::str::FromStr;

use hyper::http::request::Parts;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::ApiError;
use super::requests::{Change, Field, Listing, MAX_ROWS, Query, RecordAt, Rows, Start};
use crate::http::v1::{Action, DEFAULT_LIMIT, Filter, MAX_LIMIT, decoded};

const ROWS: usize = 200;
const MAX_CUT_BYTES: usize = 1_024;
const MAX_SEARCH_BYTES: usize = 1_024;
const NUMBER: &str = "a whole number";

/// The body of a change without parameters. Ignoring a `dry_run` or `partition` field would delete records.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoFields {}

pub(super) fn query(request: &Parts) -> Result<Query, ApiError> {
    let (segments, written) = (segments(request)?, request.uri.query().unwrap_or_default());
    let mut given = Parameters::of(written)?;
    let query = match *segments.iter().map(String::as_str).collect::<Vec<_>>() {
        ["broker"] => Query::Broker,
        ["listeners"] => Query::Listeners,
        ["access"] => Query::Access(given.listing()?),
        ["topics"] => Query::Topics(given.listing()?),
        ["topics", topic] => Query::Topic(topic.into()),
        ["topics", topic, "records"] => {
            let from = given.take("from", "newest, oldest, offset:N, time:MS, or the next field of a response")?;
            let from = from.unwrap_or(Start::Newest);
            Query::Records { topic: topic.into(), partition: given.partition()?, from, rows: given.rows()? }
        }
        ["topics", topic, "live"] => {
            let last = request.headers.get("last-event-id").map(|id| id.to_str().unwrap_or_default());
            let resume = last.map(|id| parse("Last-Event-ID", id, "the id of an event")).transpose()?;
            Query::Live { topic: topic.into(), partition: given.partition()?, cut: given.cut()?, resume }
        }
        ["topics", topic, "readers"] => Query::Readers { topic: topic.into(), partition: given.partition()? },
        ["topics", topic, "partitions", partition, "records", offset, ref field @ ..] => {
            let (partition, offset) = (parse("partition", partition, NUMBER)?, parse("offset", offset, NUMBER)?);
            let at = RecordAt { topic: topic.into(), partition, offset };
            match field {
                [] => Query::Record(at),
                ["key"] => Query::Download(at, Field::Key),
                ["value"] => Query::Download(at, Field::Value),
                _ => return Err(no_route(request)),
            }
        }
        ["groups"] => Query::Groups(given.listing()?),
        ["groups", id] => Query::Group(id.into()),
        ["transactions"] => {
            let filled: Vec<_> =
                written.split('&').filter(|pair| !matches!(pair.split_once('='), Some((_, "")))).collect();
            return Filter::of(&filled.join("&")).map(Query::Transactions).map_err(ApiError::invalid);
        }
        ["transactions", id] => Query::Transaction(id.into()),
        ["partitions", "blocked"] => Query::Blocked,
        ["fencings"] => Query::Fencings { limit: given.bounded("limit", DEFAULT_LIMIT, MAX_LIMIT)? },
        _ => return Err(no_route(request)),
    };
    given.finish().map(|()| query)
}

pub(super) fn change(request: &Parts, body: &[u8]) -> Result<Change, ApiError> {
    Parameters::of(request.uri.query().unwrap_or_default())?.finish()?;
    let segments = segments(request)?;
    Ok(match (request.method.as_str(), &*segments.iter().map(String::as_str).collect::<Vec<_>>()) {
        ("POST", &["topics"]) => Change::CreateTopic(json(body)?),
        ("DELETE", &["topics", topic]) => json(body).map(|NoFields {}| Change::DeleteTopic(topic.into()))?,
        ("PATCH", &["topics", topic, "settings"]) => Change::Configure(topic.into(), json(body)?),
        ("POST", &["topics", topic, "partitions"]) => Change::AddPartitions(topic.into(), json(body)?),
        ("POST", &["topics", topic, "purge"]) => json(body).map(|NoFields {}| Change::Purge(topic.into()))?,
        ("POST", &["topics", topic, "records"]) => Change::Send(topic.into(), json(body)?),
        ("POST", &["transactions", id, "commit"]) => Change::Commit(id.into(), json(body)?),
        ("POST", &["transactions", id, "abort"]) => Change::Act(id.into(), Action::Abort, json(body)?),
        ("POST", &["transactions", id, "fence"]) => Change::Act(id.into(), Action::Fence, json(body)?),
        ("POST", &["partitions", topic, partition, "end"]) => {
            let partition = parse("partition", partition, NUMBER)?;
            Change::EndHanging { topic: topic.into(), partition, hanging: json(body)? }
        }
        ("POST", &["groups", id, "reset"]) => Change::Reset(id.into(), json(body)?),
        ("PUT", &["users", user]) => {
            // The parser's own message could quote the password.
            let new = json(body).map_err(|_| ApiError::invalid("The body needs the string password."))?;
            Change::SetPassword(user.into(), new)
        }
        ("DELETE", &["users", user]) => json(body).map(|NoFields {}| Change::RemoveUser(user.into()))?,
        ("POST", &["rules"]) => Change::AddRule(json(body)?),
        ("DELETE", &["rules"]) => Change::RemoveRule(json(body)?),
        _ => return Err(no_route(request)),
    })
}

fn segments(request: &Parts) -> Result<Vec<String>, ApiError> {
    let path = request.uri.path().strip_prefix("/v1/").ok_or_else(|| no_route(request))?;
    path.split('/').map(|segment| decoded(segment).map_err(ApiError::invalid)).collect()
}

fn no_route(request: &Parts) -> ApiError {
    ApiError::unknown(format!("There is no route {} {}.", request.method, request.uri.path()))
}

fn json<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let body = if body.is_empty() { b"{}" } else { body };
    serde_json::from_slice(body).map_err(|why| ApiError::invalid(format!("The body is not understood: {why}.")))
}

fn parse<T: FromStr>(name: &str, value: &str, expected: &str) -> Result<T, ApiError> {
    value.parse().map_err(|_| ApiError::invalid(format!("{name} is {value:?}: write {expected}.")))
}

/// The parameters of a query string that have not been taken yet. An empty one counts as absent.
struct Parameters<'a>(BTreeMap<&'a str, String>);

impl<'a> Parameters<'a> {
    fn of(query: &'a str) -> Result<Self, ApiError> {
        let pairs = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((name, decoded(&value.replace('+', " ")).map_err(ApiError::invalid)?))
        });
        pairs.collect::<Result<_, _>>().map(Self)
    }

    fn text(&mut self, name: &str) -> String {
        self.0.remove(name).unwrap_or_default()
    }

    fn take<T: FromStr>(&mut self, name: &str, expected: &str) -> Result<Option<T>, ApiError> {
        let value = self.text(name);
        (!value.is_empty()).then(|| parse(name, &value, expected)).transpose()
    }

    fn bounded(&mut self, name: &str, default: usize, max: usize) -> Result<usize, ApiError> {
        Ok(self.take(name, "a whole number, 0 or more")?.unwrap_or(default).min(max))
    }

    fn partition(&mut self) -> Result<Option<i32>, ApiError> {
        self.take("partition", NUMBER)
    }

    fn cut(&mut self) -> Result<usize, ApiError> {
        self.bounded("cut", MAX_CUT_BYTES, MAX_CUT_BYTES)
    }

    fn listing(&mut self) -> Result<Listing, ApiError> {
        Ok(Listing { prefix: self.text("prefix"), limit: self.bounded("limit", DEFAULT_LIMIT, MAX_LIMIT)? })
    }

    fn rows(&mut self) -> Result<Rows, ApiError> {
        let only_committed = match self.text("view").as_str() {
            "" | "all" => false,
            "committed" => true,
            view => return Err(ApiError::invalid(format!("view is {view:?}: write all or committed."))),
        };
        let search = self.text("search");
        if search.len() > MAX_SEARCH_BYTES {
            return Err(ApiError::invalid("Search for at most 1,024 bytes."));
        }
        Ok(Rows { limit: self.bounded("limit", ROWS, MAX_ROWS)?, search, only_committed, cut: self.cut()? })
    }

    fn finish(self) -> Result<(), ApiError> {
        match self.0.keys().next() {
            None => Ok(()),
            Some(name) => Err(ApiError::invalid(format!("{name} is not a parameter of this route."))),
        }
    }
}
