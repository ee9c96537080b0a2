//! Parses scripts. `conformance/replay/README.md` describes the syntax.

use std::collections::BTreeMap;

use crate::tree::{Tree, Unreadable, parse_front};

#[derive(Debug)]
pub(crate) struct Script {
    pub(crate) name: String,
    pub(crate) about: String,
    pub(crate) steps: Vec<Step>,
}

/// The kind of broker that a script needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setup {
    /// No security.
    Plain,
    /// SASL and ACLs, with the users admin (a super user), alice and bob, whose password is `secret`.
    Secured,
    /// Like `Secured`, with `allow.everyone.if.no.acl.found` and re-authentication.
    Permissive,
    /// No security, and `transaction.version` 2.
    Version2,
}

impl Setup {
    pub(crate) fn is_secured(self) -> bool {
        matches!(self, Self::Secured | Self::Permissive)
    }
}

impl std::str::FromStr for Setup {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "plain" => Ok(Self::Plain),
            "secured" => Ok(Self::Secured),
            "permissive" => Ok(Self::Permissive),
            "v2" => Ok(Self::Version2),
            _ => Err("plain, secured, permissive or v2 is wanted"),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Step {
    pub(crate) title: String,
    /// The ids of the rules that the step tests.
    pub(crate) rules: Vec<String>,
    pub(crate) act: Act,
}

#[derive(Debug)]
pub(crate) enum Act {
    /// Sends a request and waits for its response.
    Ask(Ask),
    /// Sends a named request without waiting.
    Send(String, Ask),
    /// Waits for the response to the request with this name.
    Await(String),
    /// Starts delaying markers.
    Hold,
    Release,
}

/// Whether a response is expected.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expects {
    #[default]
    Answer,
    Nothing,
}

#[derive(Debug, Default, Clone)]
pub(crate) struct Ask {
    pub(crate) connection: String,
    pub(crate) api: String,
    pub(crate) version: i16,
    pub(crate) body: Option<Tree>,
    /// The response values to save, as name and path.
    pub(crate) keep: Vec<(String, String)>,
    /// The error codes to retry on.
    pub(crate) retry: Vec<i64>,
    /// Retries until these hold: path, value, and whether they must be equal or differ.
    pub(crate) until: Vec<(String, String, bool)>,
    /// The milliseconds after which a missing response is recorded as the result.
    pub(crate) patience: Option<u64>,
    /// The number of bytes to remove from the end of the frame.
    pub(crate) cut: usize,
    /// The bytes to append to the frame, in hexadecimal.
    pub(crate) add: String,
    /// The version for decoding the response, if it differs from the request's.
    pub(crate) read_as: Option<i16>,
    /// Paths that are not recorded.
    pub(crate) ignore: Vec<String>,
    /// Whether to omit list entries that belong to other runs.
    pub(crate) mine: bool,
    pub(crate) expects: Expects,
    /// Only the fields whose names end in one of these are recorded. All are if it is empty.
    pub(crate) only: Vec<String>,
    /// The first version in which the request makes sense.
    pub(crate) since: i16,
}

impl Script {
    /// Reads a script that may use the macros of `common`.
    pub(crate) fn parse(name: &str, common: &str, text: &str) -> Result<Self, Unreadable> {
        let about = text.lines().map_while(|line| line.strip_prefix('#')).map(str::trim).collect::<Vec<_>>().join(" ");
        let mut macros = BTreeMap::new();
        for source in [common, text] {
            for block in blocks(&joined(source))? {
                if let Block::Macro(macro_) = block {
                    macros.insert(macro_.name.clone(), macro_);
                }
            }
        }
        let mut reader = Steps { macros, steps: Vec::new(), title: None, unnamed: BTreeMap::new() };
        reader.expand(&joined(text), &BTreeMap::new(), 0)?;
        let mut titles = reader.steps.iter().map(|step| &step.title).collect::<Vec<_>>();
        titles.sort();
        if let Some(pair) = titles.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(Unreadable(format!("two steps are called `{}`", pair[0])));
        }
        Ok(Self { name: name.to_owned(), about, steps: reader.steps })
    }

    /// Returns the kind of broker that the script needs, from the first word of its name.
    pub(crate) fn setup(&self) -> Setup {
        self.name.split('-').next().unwrap_or_default().parse().unwrap_or(Setup::Plain)
    }

    /// Whether the script delays markers.
    pub(crate) fn holds(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.act, Act::Hold))
    }
}

/// Strips comments and joins lines with unclosed brackets.
fn joined(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut open = 0_i32;
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        match lines.last_mut() {
            Some(last) if open > 0 => {
                last.push(' ');
                last.push_str(line);
            }
            _ => lines.push(line.to_owned()),
        }
        if !line.starts_with('>') {
            let count = |set: &str| i32::try_from(line.chars().filter(|c| set.contains(*c)).count()).unwrap();
            open += count("{[(") - count("}])");
        }
    }
    lines
}

#[derive(Debug, Clone)]
struct Macro {
    name: String,
    parameters: Vec<String>,
    lines: Vec<String>,
}

enum Block {
    Macro(Macro),
    /// Variable names, one tuple of values per iteration, and the body.
    Loop(Vec<String>, Vec<Vec<String>>, Vec<String>),
    Line(String),
}

fn blocks(lines: &[String]) -> Result<Vec<Block>, Unreadable> {
    let mut found = Vec::new();
    let mut rest = lines.iter();
    while let Some(line) = rest.next() {
        let opens = |line: &str| line.starts_with("def ") || line.starts_with("for ");
        if !opens(line) {
            found.push(Block::Line(line.clone()));
            continue;
        }
        let mut inside = Vec::new();
        let mut depth = 1;
        for line in rest.by_ref() {
            depth += i32::from(opens(line)) - i32::from(line == "end");
            if depth == 0 {
                break;
            }
            inside.push(line.clone());
        }
        let words = |text: &str| split_outside(text, |c| c == ',');
        if let Some((name, parameters)) = line.strip_prefix("def ").and_then(|head| head.split_once('(')) {
            let parameters = words(parameters.trim_end_matches(')'));
            found.push(Block::Macro(Macro { name: name.to_owned(), parameters, lines: inside }));
        } else if let Some((names, turns)) = line.strip_prefix("for ").and_then(|head| head.split_once(" in ")) {
            let turns = split_outside(turns, char::is_whitespace).iter().map(|turn| words(turn)).collect();
            found.push(Block::Loop(words(names), turns, inside));
        } else {
            return Err(Unreadable(format!("`{line}` begins nothing")));
        }
    }
    Ok(found)
}

struct Steps {
    macros: BTreeMap<String, Macro>,
    steps: Vec<Step>,
    title: Option<(String, Vec<String>)>,
    /// The number of untitled steps so far, by action.
    unnamed: BTreeMap<String, usize>,
}

impl Steps {
    fn expand(&mut self, lines: &[String], given: &BTreeMap<String, String>, depth: u32) -> Result<(), Unreadable> {
        if depth > 9 {
            return Err(Unreadable("macros without end".to_owned()));
        }
        for block in blocks(lines)? {
            match block {
                Block::Macro(_) => {}
                Block::Line(line) => {
                    let line = filled(&line, given);
                    self.line(&line, depth).map_err(|wrong| Unreadable(format!("`{line}`: {wrong}")))?;
                }
                Block::Loop(names, turns, inside) => {
                    for turn in turns {
                        let mut all = given.clone();
                        let turn = turn.iter().map(|value| filled(value, given));
                        all.extend(names.iter().cloned().zip(turn));
                        self.expand(&inside, &all, depth + 1)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn line(&mut self, line: &str, depth: u32) -> Result<(), Unreadable> {
        if let Some(title) = line.strip_prefix('>') {
            let (title, rules) = title.trim().trim_end_matches(']').rsplit_once('[').unwrap_or((title, ""));
            let rules = rules.split_whitespace().map(str::to_owned).collect();
            self.title = Some((title.trim().to_owned(), rules));
            return Ok(());
        }
        // The release of Kafka matters only to `record`, which starts it.
        if line.starts_with("kafka ") {
            return Ok(());
        }
        let (head, arguments) = line.split_once('(').unwrap_or((line, ""));
        if let Some(found) = self.macros.get(head).cloned() {
            let arguments = arguments.trim_end().strip_suffix(')').unwrap_or(arguments);
            let arguments = split_outside(arguments, |c| c == ',');
            if arguments.len() != found.parameters.len() {
                return Err(Unreadable(format!("{} takes {:?}", found.name, found.parameters)));
            }
            let given = found.parameters.iter().cloned().zip(arguments).collect();
            return self.expand(&found.lines, &given, depth + 1);
        }
        let act = act(line)?;
        let (title, rules) = self.title.take().unwrap_or_else(|| (self.name_for(&act), Vec::new()));
        self.steps.push(Step { title, rules, act });
        Ok(())
    }

    fn name_for(&mut self, act: &Act) -> String {
        let what = match act {
            Act::Ask(ask) => ask.api.clone(),
            Act::Send(name, ask) => format!("{} {name}", ask.api),
            Act::Await(name) => format!("answer of {name}"),
            Act::Hold => "hold".to_owned(),
            Act::Release => "release".to_owned(),
        };
        let count = self.unnamed.entry(what.clone()).or_default();
        *count += 1;
        format!("({what} {count})")
    }
}

/// Substitutes each `@name`.
fn filled(line: &str, given: &BTreeMap<String, String>) -> String {
    let mut parts = line.split('@');
    let mut out = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_at(part.find(|c: char| !c.is_ascii_lowercase()).unwrap_or(part.len()));
        match given.get(name) {
            Some(value) => out.push_str(value),
            None => out.extend(["@", name]),
        }
        out.push_str(rest);
    }
    out
}

/// Splits at separators outside brackets and quotes.
fn split_outside(text: &str, separates: impl Fn(char) -> bool) -> Vec<String> {
    let mut found = vec![String::new()];
    let mut depth = 0;
    let mut quotes = 0;
    for c in text.chars() {
        quotes += i32::from(c == '"');
        depth += i32::from("{[(".contains(c)) - i32::from("}])".contains(c));
        if separates(c) && depth == 0 && quotes % 2 == 0 {
            found.push(String::new());
        } else {
            found.last_mut().unwrap().push(c);
        }
    }
    found.iter().map(|part| part.trim().to_owned()).collect()
}

fn act(line: &str) -> Result<Act, Unreadable> {
    match line.split_whitespace().collect::<Vec<_>>().as_slice() {
        ["hold"] => return Ok(Act::Hold),
        ["release"] => return Ok(Act::Release),
        ["await", name] => return Ok(Act::Await((*name).to_owned())),
        _ => {}
    }
    if let Some((name, rest)) = line.strip_prefix("send ").and_then(|rest| rest.trim().split_once(' ')) {
        return ask(rest).map(|ask| Act::Send(name.to_owned(), ask));
    }
    ask(line).map(Act::Ask)
}

fn ask(line: &str) -> Result<Ask, Unreadable> {
    let (head, rest) = line.split_once('{').ok_or_else(|| Unreadable("no body".to_owned()))?;
    let (connection, call) = head.split_once(':').unwrap_or(("a", head));
    let (api, version) = call.trim().split_once('/').ok_or_else(|| Unreadable("no version".to_owned()))?;
    let version = version.trim().parse().map_err(|_| Unreadable(format!("`{version}` is no version")))?;
    let (body, options) = parse_front(&line[line.len() - rest.len() - 1..])?;
    let (connection, api) = (connection.trim().to_owned(), api.to_owned());
    let mut ask = Ask { connection, api, version, body: Some(body), ..Ask::default() };
    let mut words = options.split_whitespace();
    while let Some(word) = words.next() {
        if word == "unanswered" {
            ask.expects = Expects::Nothing;
        } else if matches!(word, "mine" | "=>") {
            ask.mine |= word == "mine";
        } else if let Some((name, path)) = word.split_once("=/") {
            ask.keep.push((name.to_owned(), format!("/{path}")));
        } else {
            let value = words.next().ok_or_else(|| Unreadable(format!("`{word}` wants a value")))?;
            option(&mut ask, word, value)?;
        }
    }
    Ok(ask)
}

fn option(ask: &mut Ask, word: &str, value: &str) -> Result<(), Unreadable> {
    let number = || value.parse::<u64>().map_err(|_| Unreadable(format!("`{value}` is not a number")));
    match word {
        "retry" => {
            let codes = value.split(',').map(str::parse).collect::<Result<Vec<_>, _>>();
            ask.retry = codes.map_err(|_| Unreadable(format!("`{value}` are no codes")))?;
        }
        "until" => {
            let (path, wanted) = value.split_once('=').ok_or_else(|| Unreadable("until what?".to_owned()))?;
            let positive = !path.ends_with('!');
            let wanted = wanted.trim_matches('"').to_owned();
            ask.until.push((path.trim_end_matches('!').to_owned(), wanted, positive));
        }
        "patience" => ask.patience = Some(number()?),
        "cut" => ask.cut = usize::try_from(number()?).unwrap(),
        "add" => value.clone_into(&mut ask.add),
        "as" => ask.read_as = i16::try_from(number()?).ok(),
        "only" => ask.only = value.split('+').map(str::to_owned).collect(),
        "since" => ask.since = i16::try_from(number()?).unwrap(),
        "ignore" => ask.ignore.push(value.to_owned()),
        other => return Err(Unreadable(format!("`{other}` is no option"))),
    }
    Ok(())
}
