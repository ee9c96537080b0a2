//! The query parameters of the routes that change nothing.

use std::fmt;
use std::str::FromStr;
use std::sync::Weak;

use hyper::http::request::Parts;

use oncelog_admin_api::{DEFAULT_LIMIT, MAX_LIMIT};
use oncelog_engine::RecordLocation;
use oncelog_engine::coordinator::describe::TxnFilter;
use oncelog_engine::{Offset, SortedMap};
use oncelog_payload::{FieldCondition, SearchFilter as RecordFilter};

use super::ApiError;
use crate::admin::history::query::HistoryQuery;
use crate::origin::header;
use crate::query::{Query, parse, txn_filter};

/// The maximum number of partitions that one request reads.
pub(super) const MAX_PARTITIONS: usize = 64;
pub(super) const MAX_ROWS: usize = 500;
const ROWS: usize = 200;
const MAX_CUT_BYTES: usize = 1_024;
const MAX_SEARCH_BYTES: usize = 1_024;
const TOO_LONG: &str = "Search for at most 1,024 bytes.";
const MAX_CONDITIONS: usize = 16;
const STARTS: &str = "newest, oldest, offset:N, time:MS, or the next field of a response";
pub(super) const NUMBER: &str = "a whole number";

pub(super) struct Listing {
    pub(super) prefix: String,
    pub(super) limit: usize,
}

/// It has a value while the client of a request waits for the response.
#[derive(Clone)]
pub(super) struct Waiting(pub(super) Weak<()>);

/// The filter and limits for a page of records.
#[derive(Clone)]
pub(super) struct Rows {
    pub(super) limit: usize,
    pub(super) filter: RecordFilter,
    pub(super) only_committed: bool,
    /// Only the rows of this producer id are returned.
    pub(super) producer: Option<i64>,
    /// The page ends before this offset.
    pub(super) until: Option<Offset>,
    /// The maximum bytes returned for a key, for a value, and for all headers together.
    pub(super) cut: usize,
    client: Option<Waiting>,
}

impl Rows {
    pub(super) fn unfiltered(limit: usize, cut: usize) -> Self {
        Self {
            limit,
            filter: RecordFilter::default(),
            only_committed: false,
            producer: None,
            until: None,
            cut,
            client: None,
        }
    }

    pub(super) fn has_client_left(&self) -> bool {
        self.client.as_ref().is_some_and(|Waiting(waiting)| waiting.strong_count() == 0)
    }
}

/// The start of a page of records. `Before` and `After` are the cursors that a response returns as `next`.
pub(super) enum Start {
    Newest,
    Oldest,
    Offset(Offset),
    Time(i64),
    Before(Positions),
    After(Positions),
}

impl FromStr for Start {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text.split_once(':').unwrap_or((text, "")) {
            ("newest", "") => Ok(Self::Newest),
            ("oldest", "") => Ok(Self::Oldest),
            ("offset", offset) => offset.parse().map(Self::Offset).map_err(drop),
            ("time", unix_ms) => unix_ms.parse().map(Self::Time).map_err(drop),
            ("before", positions) => positions.parse().map(Self::Before),
            ("after", positions) => positions.parse().map(Self::After),
            _ => Err(()),
        }
    }
}

/// The partitions that a search reads at the moment. It goes through a topic in groups of `MAX_PARTITIONS`, and its
/// cursors then end with `~FIRST~ORIGIN`.
pub(super) struct Window {
    pub(super) first: usize,
    /// Where the search starts in each group. It is unknown if the search has begun with a cursor.
    pub(super) origin: Option<String>,
}

/// An offset in each partition, written as `0.17,1.4`.
#[derive(Clone, Default)]
pub(super) struct Positions(pub(super) SortedMap<i32, Offset>);

impl FromStr for Positions {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let position = |pair: &str| {
            let (partition, offset) = pair.split_once('.')?;
            Some((partition.parse().ok()?, offset.parse().ok()?))
        };
        text.splitn(MAX_PARTITIONS, ',').map(position).collect::<Option<_>>().map(Self).ok_or(())
    }
}

impl fmt::Display for Positions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<String> = self.0.iter().map(|(partition, offset)| format!("{partition}.{offset}")).collect();
        f.write_str(&pairs.join(","))
    }
}

/// The parameters of a request that its route has not taken yet.
pub(crate) struct Parameters<'a> {
    pub(super) request: &'a Parts,
    query: Query<'a>,
}

impl<'a> Parameters<'a> {
    pub(crate) fn of(request: &'a Parts) -> Result<Self, ApiError> {
        let query = Query::of(request.uri.query().unwrap_or_default());
        query.0.iter().try_for_each(|parameter| parameter.value().map(drop)).map_err(ApiError::invalid)?;
        Ok(Self { request, query })
    }

    pub(crate) fn text(&mut self, name: &str) -> Result<String, ApiError> {
        self.query.take(name).map(Option::unwrap_or_default).map_err(ApiError::invalid)
    }

    pub(crate) fn take<T: FromStr>(&mut self, name: &str, expected: &str) -> Result<Option<T>, ApiError> {
        self.query.parsed(name, expected)
    }

    pub(super) fn conditions(&mut self, name: &str) -> Result<Vec<FieldCondition>, ApiError> {
        let all = self.query.take_all(name).map_err(ApiError::invalid)?;
        if all.iter().any(|it| it.len() > MAX_SEARCH_BYTES) {
            return Err(ApiError::invalid(TOO_LONG));
        } else if all.len() > MAX_CONDITIONS {
            return Err(ApiError::invalid(format!("Search for at most {MAX_CONDITIONS} fields.")));
        }
        all.iter()
            .map(|text| text.parse().map_err(|why| ApiError::invalid(format!("{name} is {text:?}: {why}."))))
            .collect()
    }

    pub(crate) fn bounded(&mut self, name: &str, default: usize, max: usize) -> Result<usize, ApiError> {
        Ok(self.take(name, "a whole number, 0 or more")?.unwrap_or(default).min(max))
    }

    pub(super) fn partition(&mut self) -> Result<Option<i32>, ApiError> {
        self.take("partition", NUMBER)
    }

    pub(super) fn cut(&mut self) -> Result<usize, ApiError> {
        self.bounded("cut", MAX_CUT_BYTES, MAX_CUT_BYTES)
    }

    pub(super) fn listing(&mut self) -> Result<Listing, ApiError> {
        Ok(Listing { prefix: self.text("prefix")?, limit: self.bounded("limit", DEFAULT_LIMIT, MAX_LIMIT)? })
    }

    pub(super) fn rows(&mut self) -> Result<Rows, ApiError> {
        let filter = self.filter_of_rows()?;
        let client = self.request.extensions.get().cloned();
        Ok(Rows { limit: self.bounded("limit", ROWS, MAX_ROWS)?, cut: self.cut()?, client, ..filter })
    }

    /// Takes the parameters that choose records, without those that limit a page.
    pub(super) fn filter_of_rows(&mut self) -> Result<Rows, ApiError> {
        let only_committed = match self.text("view")?.as_str() {
            "" | "all" => false,
            "committed" => true,
            view => return Err(ApiError::invalid(format!("view is {view:?}: write all or committed."))),
        };
        let text = self.text("search")?;
        let key = self.text("key")?;
        if text.len().max(key.len()) > MAX_SEARCH_BYTES {
            return Err(ApiError::invalid(TOO_LONG));
        }
        let filter = RecordFilter {
            text,
            key: Some(key).filter(|key| !key.is_empty()),
            conditions: self.conditions("where")?,
            until_unix_ms: self.take("until_unix_ms", NUMBER)?,
        };
        let producer = self.take("producer", NUMBER)?;
        let until = self.take("until", NUMBER)?;
        Ok(Rows { filter, only_committed, producer, until, ..Rows::unfiltered(usize::MAX, usize::MAX) })
    }

    pub(super) fn start(&mut self) -> Result<Start, ApiError> {
        Ok(self.take("from", STARTS)?.unwrap_or(Start::Newest))
    }

    pub(super) fn start_in_window(&mut self) -> Result<(Start, Window), ApiError> {
        let from = self.take("from", STARTS)?.unwrap_or_else(|| "newest".to_owned());
        let (start, first, origin) = match from.split('~').collect::<Vec<_>>().as_slice() {
            [start, first, origin] => (parse("from", start, STARTS)?, parse("from", first, STARTS)?, *origin),
            _ => (parse("from", &from, STARTS)?, 0, &*from),
        };
        let is_cursor = matches!(parse("from", origin, STARTS)?, Start::Before(_) | Start::After(_));
        Ok((start, Window { first, origin: (!is_cursor).then(|| origin.to_owned()) }))
    }

    pub(crate) fn record(&mut self) -> Result<RecordLocation, ApiError> {
        let wrong = || ApiError::invalid("Name a record with topic, partition and offset.");
        let mut take = |name| self.query.take(name).map_err(ApiError::invalid)?.ok_or_else(wrong);
        let topic = take("topic")?;
        let partition = take("partition")?.parse();
        let offset = take("offset")?.parse();
        Ok(RecordLocation { topic, partition: partition.map_err(|_| wrong())?, offset: offset.map_err(|_| wrong())? })
    }

    pub(crate) fn history(&mut self) -> Result<HistoryQuery, ApiError> {
        HistoryQuery::of(&mut self.query)
    }

    /// Takes all parameters. A form sends its empty fields too, and they filter nothing.
    pub(crate) fn filter(&mut self) -> Result<TxnFilter, ApiError> {
        let filled: Vec<_> = self.query.0.drain(..).filter(|parameter| parameter.written != Some("")).collect();
        txn_filter(&filled).map_err(ApiError::invalid)
    }

    /// Returns the positions at which a browser resumes a stream of events.
    pub(super) fn resume(&self) -> Result<Option<Positions>, ApiError> {
        let last = header(&self.request.headers, "last-event-id");
        last.map(|id| parse("Last-Event-ID", id, "the id of an event")).transpose()
    }

    pub(crate) fn finish(self) -> Result<(), ApiError> {
        self.query.finish()
    }
}
