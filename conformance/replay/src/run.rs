//! Loads the scripts, then records or compares them.

use std::collections::BTreeMap;
use std::fs::{File, read_dir, read_to_string};
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use parking_lot::Mutex;

use crate::broker::{InProcess, Process};
use crate::compare::{Reason, differences};
use crate::normal::Names;
use crate::play::{Exchange, Gate, Player};
use crate::proxy::MarkerGate;
use crate::sasl::Tokens;
use crate::schema::Schema;
use crate::script::{Script, Setup};
use crate::tree::{Tree, parse};
use crate::{coverage, leaks};

const HERE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/replay");

/// Runs first, because a new Kafka creates its internal topics on the first FindCoordinator.
const WARM_UP: &str = "FindCoordinator/3 {Key: warm-up, KeyType: 1}
FindCoordinator/3 {Key: warm-up, KeyType: 0}
InitProducerId/4 {TransactionalId: warm-up, TransactionTimeoutMs: 60000} retry 51
OffsetFetch/7 {GroupId: warm-up, Topics: null}";

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Task {
    #[default]
    Replay,
    Record,
    Coverage,
    Leaks,
}

#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) task: Task,
    /// Compares with the existing files instead of writing them.
    pub(crate) check: bool,
    pub(crate) bootstrap: Option<SocketAddr>,
    /// How the broker at `bootstrap` is set up. Scripts that need another kind are left out.
    pub(crate) setup: Setup,
    pub(crate) broker: Option<PathBuf>,
    /// The name of the recorded broker, which is written into each recording.
    pub(crate) source: String,
    /// The advertised and the real address of Kafka's inter-broker listener.
    pub(crate) hold: Option<(SocketAddr, SocketAddr)>,
    pub(crate) jobs: usize,
    pub(crate) names: Vec<String>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            task: Task::default(),
            check: false,
            bootstrap: None,
            setup: Setup::Plain,
            broker: None,
            source: "Apache Kafka".to_owned(),
            hold: None,
            jobs: 4,
            names: Vec::new(),
        }
    }
}

/// Returns whether all checks passed.
pub(crate) fn run(options: &Options) -> Result<bool, String> {
    let scripts = scripts(options)?;
    if options.task == Task::Coverage {
        return coverage(&scripts, options.check);
    }
    if options.task == Task::Leaks {
        return leaks::check(options.broker.as_ref().ok_or("--broker is wanted")?, &macros()?);
    }
    let mut played = Played::new();
    for setup in [Setup::Plain, Setup::Secured, Setup::Permissive, Setup::Version2] {
        let own: Vec<&Script> = scripts.iter().filter(|script| script.setup() == setup).collect();
        if !own.is_empty() && (options.bootstrap.is_none() || options.setup == setup) {
            played.extend(play(options, setup, &own)?);
        }
    }
    if played.is_empty() {
        return Err("none of these scripts can be played against this broker".to_owned());
    }
    match options.task {
        Task::Record => record(&scripts, &played, &options.source),
        Task::Replay | Task::Coverage | Task::Leaks => compare(options, &scripts, &played),
    }
}

fn text_of(path: &Path) -> Result<String, String> {
    read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

fn write(path: &Path, text: &str) -> Result<(), String> {
    let written = File::create(path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| format!("{}: {error}", path.display()))
}

fn macros() -> Result<String, String> {
    ["common.txt", "secured.txt"].iter().map(|name| text_of(&Path::new(HERE).join("scripts").join(name))).collect()
}

/// Loads the named scripts, or all of them if none is named.
fn scripts(options: &Options) -> Result<Vec<Script>, String> {
    let dir = Path::new(HERE).join("scripts");
    let mut paths: Vec<PathBuf> =
        read_dir(&dir).map_err(|error| error.to_string())?.flatten().map(|e| e.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|end| end == "script"));
    paths.sort();
    let common = macros()?;
    let mut found = Vec::new();
    for path in paths {
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        if options.names.is_empty() || options.names.contains(&name) {
            let script = Script::parse(&name, &common, &text_of(&path)?);
            found.push(script.map_err(|wrong| format!("{name}: {wrong}"))?);
        }
    }
    if let Some(name) = options.names.iter().find(|name| !found.iter().any(|script| script.name == **name)) {
        return Err(format!("there is no script `{name}`"));
    }
    Ok(found)
}

type Played = BTreeMap<String, Result<Vec<Exchange>, String>>;

/// These scripts change what others would see of the whole broker.
const ALONE: [&str; 2] = ["quotas", "client-metrics"];

/// Runs the scripts, several at a time. A script that delays markers may have to run alone or be skipped.
fn play(options: &Options, setup: Setup, scripts: &[&Script]) -> Result<Played, String> {
    let schema = Schema::built_in().map_err(|wrong| wrong.to_string())?;
    let failed = |error: std::io::Error| error.to_string();
    let process = match &options.broker {
        Some(program) if options.bootstrap.is_none() => Some(Process::start(program, setup).map_err(failed)?),
        _ => None,
    };
    let address = options.bootstrap.or(process.as_ref().map(|process| process.address));
    let address = address.ok_or("--bootstrap or --broker is wanted")?;
    // Scripts with ACLs share their users, so they run one at a time.
    let (login, jobs) = if setup.is_secured() { ("login(a, admin)", 1) } else { ("", options.jobs) };
    let warm_up =
        Script::parse("warm-up", &macros()?, &format!("{login}\n{WARM_UP}")).map_err(|wrong| wrong.to_string())?;
    player(&schema, address, None, "warm-up").play(&warm_up)?;
    let gate = options.hold.map(|(from, to)| MarkerGate::between(from, to)).transpose().map_err(failed)?;
    let (holding, plain): (Vec<&Script>, Vec<&Script>) = scripts.iter().copied().partition(|script| script.holds());
    let (alone, plain): (Vec<&Script>, Vec<&Script>) =
        plain.into_iter().partition(|script| ALONE.contains(&script.name.as_str()));
    let played = Mutex::new(BTreeMap::new());
    let rest = Mutex::new(plain.into_iter());
    std::thread::scope(|scope| {
        for _ in 0..jobs {
            scope.spawn(|| {
                let next = || rest.lock().next();
                while let Some(script) = next() {
                    let exchanges = player(&schema, address, None, &script.name).play(script);
                    played.lock().insert(script.name.clone(), exchanges);
                }
            });
        }
    });
    let mut played = played.into_inner();
    for script in alone {
        played.insert(script.name.clone(), player(&schema, address, None, &script.name).play(script));
    }
    for script in holding {
        let exchanges = match (&gate, &process) {
            (Some(gate), _) => player(&schema, address, Some(gate), &script.name).play(script),
            (None, Some(_)) => {
                let inside = InProcess::start().map_err(failed)?;
                player(&schema, inside.address, Some(&inside), &script.name).play(script)
            }
            (None, None) => {
                println!("skipped {}: markers cannot be held back in a broker that is not ours", script.name);
                continue;
            }
        };
        played.insert(script.name.clone(), exchanges);
    }
    Ok(played)
}

pub(crate) fn player<'a>(
    schema: &'a Schema,
    address: SocketAddr,
    gate: Option<&'a dyn Gate>,
    script: &str,
) -> Player<'a> {
    let started_ms = now_ms();
    let own = script.bytes().fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(byte.into()));
    let suffix = format!("-{:06x}{:04x}", (started_ms / 100) & 0xff_ffff, own & 0xffff);
    Player {
        schema,
        address,
        gate,
        names: Names::new(suffix, started_ms),
        connections: BTreeMap::new(),
        sent: BTreeMap::new(),
        next_id: 0,
        tokens: Tokens::default(),
    }
}

#[expect(clippy::disallowed_methods, reason = "times near now are left out of recordings")]
fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

fn recording(name: &str) -> PathBuf {
    Path::new(HERE).join("recordings").join(format!("{name}.json"))
}

fn record(scripts: &[Script], played: &Played, source: &str) -> Result<bool, String> {
    let mut good = true;
    let mut count = 0;
    for script in scripts {
        match played.get(&script.name) {
            Some(Ok(exchanges)) => {
                count += exchanges.len();
                let fields = [
                    ("script", Tree::text(&script.name)),
                    ("about", Tree::text(&script.about)),
                    ("recorded from", Tree::text(source)),
                    ("exchanges", Tree::List(exchanges.iter().map(Exchange::tree).collect())),
                ];
                let fields = fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
                let tree = Tree::Fields(fields);
                let text = if script.setup() == Setup::Plain { tree.pretty() } else { tree.dense() };
                write(&recording(&script.name), &text)?;
            }
            Some(Err(wrong)) => {
                println!("NOT RECORDED {wrong}");
                good = false;
            }
            None => {}
        }
    }
    println!("recorded {} scripts, {count} exchanges", played.len());
    Ok(good)
}

fn recorded(name: &str) -> Result<Vec<Exchange>, String> {
    let path = recording(name);
    let tree = parse(&text_of(&path)?).map_err(|wrong| format!("{}: {wrong}", path.display()))?;
    let list = tree.get("exchanges").and_then(Tree::as_list).unwrap_or_default();
    let exchanges = list.iter().map(Exchange::from_tree).collect::<Option<Vec<_>>>();
    exchanges.ok_or_else(|| format!("{}: not a recording", path.display()))
}

fn reasons(options: &Options) -> Result<Vec<Reason>, String> {
    // No difference is accepted when Kafka is compared with its own recordings.
    if options.check {
        return Ok(Vec::new());
    }
    let path = Path::new(HERE).join("reasons.json");
    let tree = parse(&text_of(&path)?).map_err(|wrong| wrong.to_string())?;
    Reason::all(&tree).map_err(|wrong| wrong.to_string())
}

fn compare(options: &Options, scripts: &[Script], played: &Played) -> Result<bool, String> {
    let reasons = reasons(options)?;
    let mut used = vec![false; reasons.len()];
    let (mut exchanges, mut same, mut reasoned, mut different) = (0, 0, 0, 0);
    for script in scripts.iter().filter(|script| played.contains_key(&script.name)) {
        let found = match played[&script.name].as_ref() {
            Ok(played) => recorded(&script.name).and_then(|theirs| {
                exchanges += theirs.len();
                differences(&script.name, &theirs, played)
            }),
            Err(wrong) => Err(wrong.clone()),
        };
        let found = match found {
            Ok(found) => found,
            Err(wrong) => {
                println!("FAILED {wrong}");
                different += 1;
                continue;
            }
        };
        let mut steps: BTreeMap<&str, bool> = BTreeMap::new();
        for difference in &found {
            let reason = reasons.iter().position(|reason| reason.explains(difference));
            if let Some(reason) = reason {
                used[reason] = true;
            } else {
                println!(
                    "DIFFERENT {}, step `{}`, {}: recorded {}, here {}",
                    difference.script, difference.step, difference.field, difference.theirs, difference.ours
                );
            }
            *steps.entry(&difference.step).or_insert(true) &= reason.is_some();
        }
        let unreasoned = steps.values().filter(|is_reasoned| !**is_reasoned).count();
        reasoned += steps.len() - unreasoned;
        different += unreasoned;
        same += played[&script.name].as_ref().map_or(0, Vec::len) - steps.len();
    }
    if options.names.is_empty() {
        let is_left_out =
            |name: &String| !played.contains_key(name) && scripts.iter().any(|script| script.name == *name);
        for (reason, _) in reasons.iter().zip(&used).filter(|(reason, used)| !**used && !is_left_out(&reason.script)) {
            println!("NOT SO ANY MORE {reason}");
            different += 1;
        }
    }
    let count = played.len();
    println!("scripts {count} exchanges {exchanges} same {same} reasoned {reasoned} different {different}");
    Ok(different == 0 && (!options.names.is_empty() || notices_a_changed_code(played, &reasons)?))
}

/// Checks the comparison itself: with one error code changed in every response, it must find a difference in each script
/// that has the code. Otherwise a reason is too wide, or the code is lost before it is compared.
fn notices_a_changed_code(played: &Played, reasons: &[Reason]) -> Result<bool, String> {
    let (mut changed, mut noticed) = (0, 0);
    for (name, exchanges) in played {
        let mut exchanges = exchanges.clone()?;
        if exchanges.iter_mut().map(|exchange| change_code(&mut exchange.response)).sum::<usize>() == 0 {
            continue;
        }
        let found = differences(name, &recorded(name)?, &exchanges)?;
        changed += 1;
        noticed += usize::from(found.iter().any(|difference| !reasons.iter().any(|it| it.explains(difference))));
    }
    println!("a changed error code is noticed in {noticed} of the {changed} scripts that have it");
    Ok(changed > 0 && noticed == changed)
}

/// Replaces INVALID_TXN_STATE by the next code, and returns how often.
fn change_code(tree: &mut Tree) -> usize {
    match tree {
        Tree::List(items) => items.iter_mut().map(change_code).sum(),
        Tree::Fields(fields) => {
            let change = |(name, value): &mut (String, Tree)| match value {
                Tree::Int(code @ 48) if name == "ErrorCode" => {
                    *code += 1;
                    1
                }
                _ => change_code(value),
            };
            fields.iter_mut().map(change).sum()
        }
        _ => 0,
    }
}

fn coverage(scripts: &[Script], check: bool) -> Result<bool, String> {
    let left_out = text_of(&Path::new(HERE).join("scripts/left-out.txt"))?;
    let page = coverage::page(scripts, &left_out);
    let path = Path::new(HERE).join("COVERAGE.md");
    if !check {
        write(&path, &page)?;
        return Ok(true);
    }
    let is_current = text_of(&path)? == page;
    if !is_current {
        println!("COVERAGE.md is out of date: conformance/run replay --coverage writes it");
    }
    Ok(is_current)
}
