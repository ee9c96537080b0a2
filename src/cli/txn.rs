//! `oncelog txn`: inspects, aborts, fences and replays transactions through the admin port.

mod history;
mod lost;
mod touched;
mod whole;

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Arg, ArgAction, ArgMatches, Args, Subcommand};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use oncelog_admin_api::client::{AdminEndpoint, AdminError, AdminRequest, RESPONSE_TIMEOUT, call_admin, parse_body};
use oncelog_admin_api::{
    AbortCause, ActionReport, BlockedPartition, ListPage, TopicPartition, TxnAction, TxnClientView, TxnView,
};
use oncelog_config::{ConfigFlags, HostPort};
use oncelog_engine::coordinator::describe::KafkaTxnState;
use oncelog_engine::coordinator::diagnosis::LONG_HELD_MS;
use oncelog_engine::history::RecordedAbortCause;

use super::table::{escape, json, table, time};
use super::{Credentials, settings, values};

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Txn {
    #[command(subcommand)]
    pub subcommand: Option<TxnCommand>,
    /// The broker's admin port (default: admin.bind)
    #[arg(long, value_name = "HOST:PORT", global = true, allow_hyphen_values = true, value_parser = values::admin)]
    pub admin: Option<HostPort>,
    /// Print the broker's JSON response
    #[arg(long, short = 'J', global = true)]
    pub json: bool,
    /// The values of `--state`, which `with_filters` fills in.
    #[arg(skip)]
    pub states: Vec<String>,
    /// With list, history, show --input or lost: show only transactional ids that begin with TEXT
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub prefix: Option<String>,
    /// With list: show only transactions that have been open for more than N seconds
    #[arg(long = "longer-than-s", alias = "longer-than", value_name = "N", allow_hyphen_values = true)]
    #[arg(value_parser = values::seconds)]
    pub longer_than: Option<Duration>,
    #[command(flatten)]
    pub credentials: Credentials,
}

#[derive(Debug, Clone, PartialEq, Eq, Subcommand)]
pub(crate) enum TxnCommand {
    /// List all transactional ids and their states (default)
    #[command(alias = "ls")]
    List,
    /// List the partitions and groups whose consumers are blocked by a transaction that is at least a second old
    #[command(alias = "find-hanging")]
    Blocked,
    /// List past transactions, newest first, with their outcome, cause, duration and client
    History(history::History),
    /// Show one transactional id, what one transaction read and wrote, or the transactions that read a record
    #[command(alias = "describe")]
    Show(Show),
    /// Abort an open transaction and fence its producer
    Abort(Id),
    /// Fence the current producer of a transactional id
    Fence(Id),
    /// List lost commits: commits that arrived after a timeout or an operator had aborted their transaction
    Lost,
    /// Write the records of a transactional id's lost commits again, for applications such as Flink that do not resend
    /// them
    Replay(lost::Replay),
    /// Remove a transactional id's lost commits from the list, once the application has resent the records
    Dismiss(lost::Chosen),
}

impl TxnCommand {
    pub(crate) fn is_change(&self) -> bool {
        match self {
            Self::Abort(_) | Self::Fence(_) => true,
            Self::Replay(lost::Replay { chosen, .. }) | Self::Dismiss(chosen) => chosen.yes,
            Self::List | Self::Blocked | Self::History(_) | Self::Show(_) | Self::Lost => false,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Id {
    /// The transactional id
    #[arg(value_name = "TRANSACTIONAL_ID", value_parser = NonEmptyStringValueParser::new())]
    pub id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(crate) struct Show {
    /// The transactional id
    #[arg(value_name = "TRANSACTIONAL_ID", value_parser = NonEmptyStringValueParser::new())]
    #[arg(required_unless_present_any = ["record", "input", "number"], conflicts_with_all = ["record", "input", "number"])]
    pub id: Option<String>,
    /// Show the transaction that wrote this record: its records in all partitions, and the input that it read
    #[arg(long, value_name = "TOPIC:PARTITION:OFFSET", value_parser = whole::record)]
    pub record: Option<whole::RecordArg>,
    /// Show the transactions that read this record, aborted ones too, and what they wrote
    #[arg(long, value_name = "TOPIC:PARTITION:OFFSET", value_parser = whole::record, conflicts_with_all = ["record", "number"])]
    pub input: Option<whole::RecordArg>,
    /// Show the transaction with this number in the history
    #[arg(long, value_name = "N", conflicts_with = "record")]
    pub number: Option<u64>,
    /// With --record or --number: also print the keys and values, which are fetched from these bootstrap servers
    #[arg(long, short, value_name = "HOST:PORT,…", conflicts_with_all = ["id", "input"])]
    #[arg(value_delimiter = ',', value_parser = values::bootstrap)]
    pub bootstrap: Vec<HostPort>,
    /// With --bootstrap: decode the keys and values with this registry (default: console.schema_registry)
    #[arg(long, value_name = "URL", requires = "bootstrap")]
    pub schema_registry: Option<String>,
    /// With --bootstrap: print keys and values as they are stored, without decoding them or escaping them for a terminal
    #[arg(long, requires = "bootstrap", conflicts_with = "schema_registry")]
    pub raw: bool,
}

const STATE: &str = "state";

/// Adds `--state`, and gives the filters to the subcommands that use them. clap's derive cannot accumulate a flag that is
/// repeated before and after the subcommand.
pub(super) fn grammar(command: clap::Command) -> clap::Command {
    let help =
        "With list: show only transactional ids in this state, such as open, aborted or Ongoing; may be repeated";
    let state = Arg::new(STATE).long(STATE).value_name("STATE").action(ArgAction::Append).help(help);
    let state = state.allow_hyphen_values(true).help_heading(None);
    let command = command.arg(state);
    let flags: Vec<Arg> = command.get_arguments().cloned().collect();
    command.mut_subcommands(|below| {
        let used: &[&str] = match below.get_name() {
            "list" => &[STATE, "longer_than", "prefix"],
            "history" | "show" | "lost" => &["prefix"],
            _ => &[],
        };
        below.args(flags.iter().filter(|flag| used.contains(&flag.get_id().as_str())))
    })
}

impl Txn {
    /// Collects the filters from every level of the command.
    pub(super) fn with_filters(self, matches: &ArgMatches) -> Self {
        fn given<T: Clone + Send + Sync + 'static>(matches: &ArgMatches, flag: &str) -> Vec<T> {
            let values = settings::levels(matches).filter_map(|level| level.try_get_many(flag).ok().flatten());
            values.flatten().cloned().collect()
        }
        Self {
            states: given(matches, STATE),
            prefix: given(matches, "prefix").pop(),
            longer_than: given(matches, "longer_than").pop(),
            ..self
        }
    }
}

/// Selects transactions that have been open for longer than is normal for a busy application.
const LONG_OPEN: &str = "/v1/transactions?state=Ongoing&open_longer_than_ms=10000";

/// Slightly longer than the broker waits for an abort's markers.
const ACTION_TIMEOUT: Duration = Duration::from_secs(25);

/// Runs the command and returns its output. A change names `operator` as the requester.
pub(crate) fn run(txn: &Txn, admin: &AdminEndpoint, operator: &str, flags: &ConfigFlags) -> Result<String, String> {
    let path_of = |id: &str| format!("/v1/transactions/{}", utf8_percent_encode(id, NON_ALPHANUMERIC));
    let get =
        |path: &str| response_body(admin, &AdminRequest { method: "GET", path, operator: None }, RESPONSE_TIMEOUT);
    let show =
        |body: String, text: &dyn Fn(&str) -> Result<String, String>| if txn.json { Ok(body) } else { text(&body) };
    let act = |id: &str, action: TxnAction| {
        let path = format!("{}/{}", path_of(id), action.name());
        let request = AdminRequest { method: "POST", path: &path, operator: Some(operator) };
        show(response_body(admin, &request, ACTION_TIMEOUT)?, &|body| {
            let acted: ActionReport = parse_body(body)?;
            Ok(format!("{}\n{}", done(&acted), describe(&acted.transaction, Vec::new())))
        })
    };
    let lost = lost::LostCommits { admin, operator, json: txn.json };
    match txn.subcommand.as_ref().unwrap_or(&TxnCommand::List) {
        TxnCommand::List => {
            show(get(&format!("/v1/transactions?{}", query(txn)))?, &|body| Ok(list(&parse_body(body)?)))
        }
        TxnCommand::Blocked => {
            let page = held_long(parse_body(&get("/v1/partitions/blocked")?)?);
            if txn.json { json(&page) } else { Ok(blocked(&page) + &waiting_groups(&parse_body(&get(LONG_OPEN)?)?)) }
        }
        TxnCommand::History(args) => args.run(txn, admin),
        TxnCommand::Show(Show { id: Some(id), .. }) => show(get(&path_of(id))?, &|body| {
            let txn: TxnView = parse_body(body)?;
            Ok(describe(&txn, history::facts_of(id, txn.last_abort.is_none(), admin)))
        }),
        TxnCommand::Show(Show { input: Some(record), .. }) => history::readers_of(record, txn, admin),
        TxnCommand::Show(args) => {
            let numbered = || format!("/v1/history/{}", args.number.unwrap_or_default());
            let path = args.record.as_ref().map_or_else(numbered, whole::RecordArg::path);
            let request = AdminRequest { method: "GET", path: &path, operator: None };
            let body = response_body(admin, &request, history::SCAN_TIMEOUT)?;
            if args.bootstrap.is_empty() {
                return show(body, &|body| Ok(whole::describe(&parse_body(body)?)));
            }
            whole::print_records(txn, args, &parse_body(&body)?, flags).map(|()| String::new())
        }
        TxnCommand::Abort(Id { id }) => act(id, TxnAction::Abort),
        TxnCommand::Fence(Id { id }) => act(id, TxnAction::Fence),
        TxnCommand::Lost => lost.list(txn.prefix.as_deref().unwrap_or_default()),
        TxnCommand::Replay(args) => lost.replay(args),
        TxnCommand::Dismiss(args) => lost.dismiss(args),
    }
}

fn response_body(admin: &AdminEndpoint, request: &AdminRequest<'_>, timeout: Duration) -> Result<String, String> {
    call_admin(admin, request, timeout).map_err(AdminError::with_advice)?.success()
}

fn done(acted: &ActionReport) -> &'static str {
    match (acted.action.as_str(), acted.fenced, acted.done) {
        (_, _, false) => "decided, and its producer is fenced; its markers are still to be written",
        ("abort", true, true) => "aborted, and its producer is fenced",
        ("abort", false, true) => "aborted at its producer's own request: it is not fenced",
        (_, _, true) => "its producer is fenced",
    }
}

fn query(txn: &Txn) -> String {
    let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let mut query: Vec<String> = txn.states.iter().map(|state| format!("state={}", encoded(state))).collect();
    query.extend(txn.prefix.iter().map(|prefix| format!("prefix={}", encoded(prefix))));
    let longer = txn.longer_than.map(|longer| format!("open_longer_than_ms={}", longer.as_millis()));
    query.extend(longer);
    query.join("&")
}

fn list(page: &ListPage<TxnView>) -> String {
    let head =
        ["TRANSACTIONAL ID", "STATE", "OPEN FOR", "TIME LEFT", "PRODUCER", "PARTITIONS", "CLIENT"].map(str::to_owned);
    let mut rows = vec![head.to_vec()];
    rows.extend(page.items.iter().map(|txn| {
        vec![
            escape(&txn.transactional_id),
            state_word(&txn.state),
            time(txn.age_ms),
            time(txn.time_left_ms),
            producer(txn.producer_id, txn.producer_epoch),
            txn.partitions.len().to_string(),
            client(txn.client.as_ref()),
        ]
    }));
    table(&rows) + &more(page)
}

/// Leaves out what healthy transactions hold for a moment. The oldest come first, so no unlisted partition is held for
/// longer than the last one.
fn held_long(mut page: ListPage<BlockedPartition>) -> ListPage<BlockedPartition> {
    let listed = page.items.len();
    page.items.retain(|part| part.held_ms >= LONG_HELD_MS);
    if page.items.len() < listed {
        page.total = page.items.len();
    }
    page
}

fn blocked(page: &ListPage<BlockedPartition>) -> String {
    if page.total == 0 {
        return "no partition holds read_committed readers back\n".to_owned();
    }
    let head =
        ["PARTITION", "RECORDS HELD", "OPEN FOR", "TRANSACTIONAL ID", "STATE", "PRODUCER", "TIME LEFT", "CLIENT"]
            .map(str::to_owned);
    let mut rows = vec![head.to_vec()];
    rows.extend(page.items.iter().map(|part| {
        let mut row = vec![partition_name(&part.location), part.held_records.to_string(), time(Some(part.held_ms))];
        match &part.holder {
            Some(holder) => row.extend([
                holder.transactional_id.as_deref().map_or_else(
                    || if holder.hidden { "(not shown)" } else { "(unknown: hanging transaction)" }.to_owned(),
                    escape,
                ),
                holder.state.as_deref().map_or_else(|| "-".to_owned(), state_word),
                producer(holder.producer_id, holder.producer_epoch),
                time(holder.time_left_ms),
                client(holder.client.as_ref()),
            ]),
            None => row.extend(["(just ended)", "-", "-", "-", "-"].map(str::to_owned)),
        }
        row
    }));
    table(&rows) + &more(page)
}

/// Lists groups with offsets in an open transaction. Their consumers cannot fetch those offsets until it ends.
fn waiting_groups(page: &ListPage<TxnView>) -> String {
    let head = ["GROUP", "OPEN FOR", "TRANSACTIONAL ID", "PRODUCER", "TIME LEFT", "CLIENT"].map(str::to_owned);
    let mut rows = vec![head.to_vec()];
    for txn in &page.items {
        rows.extend(txn.groups.iter().map(|group| {
            vec![
                escape(group),
                time(txn.age_ms),
                escape(&txn.transactional_id),
                producer(txn.producer_id, txn.producer_epoch),
                time(txn.time_left_ms),
                client(txn.client.as_ref()),
            ]
        }));
    }
    if rows.len() == 1 {
        return String::new();
    }
    format!(
        "\nconsumers of these groups cannot start, because an open transaction commits their offsets:\n{}",
        table(&rows)
    )
}

fn describe(txn: &TxnView, from_history: Vec<(&'static str, String)>) -> String {
    let parts: Vec<String> = txn.partitions.iter().map(partition_name).collect();
    let rows = [
        ("transactional id", escape(&txn.transactional_id)),
        ("state", state_word(&txn.state)),
        ("producer", producer(txn.producer_id, txn.producer_epoch)),
        ("client", client(txn.client.as_ref())),
        ("taken from", taken_from(txn)),
        ("open", time(txn.age_ms)),
        ("timeout", time(Some(i64::from(txn.timeout_ms)))),
        ("left", time(txn.time_left_ms)),
        ("partitions", parts.join(" ")),
        ("groups", txn.groups.iter().map(|group| escape(group)).collect::<Vec<_>>().join(" ")),
        ("last abort", last_abort(txn)),
    ];
    let filled = rows.into_iter().chain(from_history).filter(|(_, value)| !value.is_empty() && value != "-");
    table(&filled.map(|(name, value)| vec![name.to_owned(), value]).collect::<Vec<_>>())
}

/// Gives the console's word, and Kafka's name for those who know it or search for it.
fn state_word(name: &str) -> String {
    KafkaTxnState::parse(name).map_or_else(|| name.to_owned(), |state| format!("{} ({name})", state.word()))
}

fn more<T>(page: &ListPage<T>) -> String {
    let shown = page.items.len();
    if page.total > shown { format!("and {} more\n", page.total.saturating_sub(shown)) } else { String::new() }
}

fn partition_name(place: &TopicPartition) -> String {
    format!("{}-{}", escape(&place.topic), place.partition)
}

fn producer(id: i64, epoch: i16) -> String {
    format!("{id}/{epoch}")
}

fn last_abort(txn: &TxnView) -> String {
    let Some(abort) = &txn.last_abort else { return "-".to_owned() };
    let cause = history::aborted_by(match abort.cause {
        AbortCause::Client => RecordedAbortCause::Client,
        AbortCause::Fenced => RecordedAbortCause::Fenced,
        AbortCause::Timeout => RecordedAbortCause::Timeout,
        AbortCause::Admin => RecordedAbortCause::Admin,
    });
    format!("{} ago: {cause} after {}", time(Some(abort.ago_ms)), time(Some(abort.open_ms)))
}

/// Formats the client that had the id before the last takeover.
fn taken_from(txn: &TxnView) -> String {
    txn.taken_over.as_ref().map_or_else(
        || "-".to_owned(),
        |taken| format!("{} {}", taken.from_client_id.as_deref().map(escape).unwrap_or_default(), taken.from_address),
    )
}

fn client(client: Option<&TxnClientView>) -> String {
    client.map_or_else(
        || "-".to_owned(),
        |client| format!("{} {}", client.client_id.as_deref().map(escape).unwrap_or_default(), client.address),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_whose_offsets_wait_are_named_with_the_transaction() {
        let open = |id: &str, groups: &[&str]| {
            serde_json::json!({
                "transactional_id": id, "state": "Ongoing", "producer_id": 7, "producer_epoch": 2, "client": null,
                "started_unix_ms": 0, "age_ms": 61_000, "timeout_ms": 90_000, "time_left_ms": 29_000, "partitions": [],
                "groups": groups,
            })
        };
        let page = |items: &[serde_json::Value]| {
            waiting_groups(&parse_body(&serde_json::json!({"total": items.len(), "items": items}).to_string()).unwrap())
        };
        assert_eq!(page(&[open("writes-only", &[])]), "");
        let output = page(&[open("writes-only", &[]), open("copier", &["billing", "audit"])]);
        let lines: Vec<&str> = output.lines().filter(|line| line.contains("copier")).collect();
        assert!(lines.len() == 2 && lines[0].starts_with("billing ") && lines[1].starts_with("audit "), "{output}");
        assert!(!output.contains("writes-only"), "{output}");
    }
}
