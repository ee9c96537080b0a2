//! ACLs as people write them, in the configuration and on the command line: `allow alice Read,Write topic orders-*`.

use std::fmt;
use std::mem::take;
use std::net::IpAddr;

use oncelog_engine::access::{Acl, CLUSTER, Operation, PatternType, Permission, ResourceType, WILDCARD};

/// One ACL. It displays as a rule that reads back as the same ACL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredAcl(pub Acl);

/// A word of a rule, without its quotes.
#[derive(Default)]
struct Word {
    text: String,
    /// If set, a trailing `*` is literal and does not make the name a prefix.
    ends_in_quotes: bool,
}

impl DeclaredAcl {
    /// Parses and validates rules separated by semicolons or newlines. A rule yields one ACL per operation.
    pub fn read_all(text: &str) -> Result<Vec<Self>, String> {
        let acls = Self::read_arguments(&[text.to_owned()])?;
        acls.iter().try_for_each(Self::check)?;
        Ok(acls)
    }

    /// Parses one rule that a shell has split into words, or a single argument with whole rules. Only the syntax is
    /// checked, so that any stored ACL can be named.
    pub fn read_arguments(arguments: &[String]) -> Result<Vec<Self>, String> {
        let rules = match arguments {
            [text] => split(text)?,
            words => vec![words.iter().map(|text| Word { text: text.clone(), ends_in_quotes: false }).collect()],
        };
        let mut acls = Vec::new();
        for words in rules {
            let written = || words.iter().map(|word| word.text.as_str()).collect::<Vec<_>>().join(" ");
            acls.extend(rule(&words).map_err(|why| format!("in {:?}, {why}", written()))?);
        }
        Ok(acls)
    }

    /// Rejects an ACL that can never match, because a mistyped `deny` would leave its resource open.
    pub fn check(&self) -> Result<(), String> {
        let Acl { resource_type, pattern, name, operation, principal, host, .. } = &self.0;
        let wrong = |why: String| format!("in {:?}, {why}", self.to_string());
        check_principal(principal).map_err(wrong)?;
        if *operation != Operation::All && !resource_type.operations().contains(operation) {
            return Err(wrong(no_operation(operation.name(), *resource_type)));
        }
        let is_every_name = *pattern == PatternType::Literal && name == WILDCARD;
        if *resource_type == ResourceType::Topic
            && !is_every_name
            && let Some(sign) = name.chars().find(|c| !c.is_ascii_alphanumeric() && !"._-".contains(*c))
        {
            return Err(wrong(format!("no topic can match, because topic names have no {sign:?}")));
        }
        if host != WILDCARD && host.split('/').next().is_none_or(|address| address.parse::<IpAddr>().is_err()) {
            return Err(wrong(format!("{host:?} is not an IP address")));
        }
        self.0.check().map_err(|(_, why)| wrong(why))
    }

    /// Adds `User:` to a name that has no principal type. A name may have colons, as `system:serviceaccount:…` does. A
    /// mistyped type such as `user:` must not become part of the name, because a `deny` would then match nobody.
    pub fn principal(name: &str) -> String {
        let is_type = |word: &str| {
            let is_capitalized = word.starts_with(char::is_uppercase) && word.chars().all(char::is_alphabetic);
            is_capitalized || ["user", "group"].contains(&word)
        };
        if name.split_once(':').is_some_and(|(word, _)| is_type(word)) {
            name.to_owned()
        } else {
            format!("User:{name}")
        }
    }
}

pub(super) fn check_principal(principal: &str) -> Result<(), String> {
    match principal.strip_prefix("User:") {
        None | Some("") => Err(format!("{principal:?} is not User:NAME")),
        // The subject of a certificate has commas too.
        Some(name) if name.replace(' ', "").contains(",User:") || (name.contains(',') && !name.contains('=')) => {
            Err(format!("{principal:?} is more than one principal"))
        }
        Some(_) => Ok(()),
    }
}

fn split(text: &str) -> Result<Vec<Vec<Word>>, String> {
    let mut rules = Vec::new();
    let mut words = Vec::new();
    let mut word = None::<Word>;
    let mut is_quoted = false;
    let mut chars = text.chars().chain(['\n']).peekable();
    while let Some(c) = chars.next() {
        match c {
            '"' => {
                is_quoted = !is_quoted;
                word.get_or_insert_default().ends_in_quotes = true;
            }
            '\n' if is_quoted => return Err("a quote is not closed".to_owned()),
            '\\' if is_quoted => {
                let meant = chars.next_if(|c| matches!(c, '"' | '\\')).or_else(|| code_point(&mut chars));
                word.get_or_insert_default().text.push(meant.unwrap_or(c));
            }
            ';' | '\n' if !is_quoted => {
                words.extend(word.take());
                rules.push(take(&mut words));
            }
            _ if c.is_whitespace() && !is_quoted => words.extend(word.take()),
            _ => {
                let word = word.get_or_insert_default();
                word.text.push(c);
                word.ends_in_quotes = is_quoted;
            }
        }
    }
    rules.retain(|words| !words.is_empty());
    Ok(rules)
}

/// Reads the rest of an escape such as `\u{1b}`. If none follows, it reads nothing.
fn code_point(chars: &mut (impl Iterator<Item = char> + Clone)) -> Option<char> {
    let ahead: String = chars.clone().take("u{10ffff}".len()).collect();
    let (digits, _) = ahead.strip_prefix("u{")?.split_once('}')?;
    let meant = char::from_u32(u32::from_str_radix(digits, 16).ok()?)?;
    chars.nth("u{".len() + digits.len());
    Some(meant)
}

fn rule(words: &[Word]) -> Result<Vec<DeclaredAcl>, String> {
    let [permission, principal, operations, kind, rest @ ..] = words else {
        return Err("words are missing from allow|deny PRINCIPAL OPERATIONS RESOURCE NAME".to_owned());
    };
    let permission = Permission::parse(&permission.text).ok_or("the first word is neither allow nor deny")?;
    let resource_type = ResourceType::parse(&kind.text)
        .ok_or_else(|| format!("{:?} is not topic, group, transactional-id or cluster", kind.text))?;
    let (rest, host) = match rest {
        [rest @ .., from, host] if from.text.eq_ignore_ascii_case("from") => (rest, host.text.as_str()),
        _ => (rest, WILDCARD),
    };
    let (pattern, name) = match rest {
        [] if resource_type == ResourceType::Cluster => (PatternType::Literal, CLUSTER),
        [] => return Err("the name of the resource is missing".to_owned()),
        [name] => match name.text.strip_suffix('*').filter(|prefix| !prefix.is_empty() && !name.ends_in_quotes) {
            Some(prefix) => (PatternType::Prefixed, prefix),
            None => (PatternType::Literal, name.text.as_str()),
        },
        _ => return Err("only `from ADDRESS` may follow the name".to_owned()),
    };
    let acl = |operation: &str| {
        let operation = Operation::parse(operation).ok_or_else(|| no_operation(operation, resource_type))?;
        let principal = DeclaredAcl::principal(&principal.text);
        let name = name.to_owned();
        let host = host.to_owned();
        Ok(DeclaredAcl(Acl { resource_type, pattern, name, principal, host, operation, permission }))
    };
    operations.text.split(',').map(acl).collect()
}

fn no_operation(written: &str, resource_type: ResourceType) -> String {
    let known: Vec<_> = resource_type.operations().iter().map(|operation| operation.name()).collect();
    format!("{written:?} is not an operation on a {} ({}, All)", kind(resource_type), known.join(", "))
}

const fn kind(resource_type: ResourceType) -> &'static str {
    match resource_type {
        ResourceType::Topic => "topic",
        ResourceType::Group => "group",
        ResourceType::Cluster => "cluster",
        ResourceType::TransactionalId => "transactional-id",
        ResourceType::DelegationToken => "delegation-token",
        ResourceType::User => "user",
    }
}

/// Clients choose names, so one may have characters that a terminal would hide or obey.
fn quoted(text: &str) -> String {
    let is_unseen = |c: char| c.escape_debug().len() > 1 && !"\"'\\".contains(c);
    let is_special = |c: char| c.is_whitespace() || "\";*".contains(c) || is_unseen(c);
    if [WILDCARD, "User:*"].contains(&text) || !(text.is_empty() || text.contains(is_special)) {
        return text.to_owned();
    }
    let escaped = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if is_unseen(c) => c.escape_unicode().to_string(),
        _ => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}

impl fmt::Display for DeclaredAcl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { resource_type, pattern, name, principal, host, operation, permission } = &self.0;
        write!(f, "{} {} {operation} {}", permission.name().to_lowercase(), quoted(principal), kind(*resource_type))?;
        match pattern {
            PatternType::Literal if *resource_type == ResourceType::Cluster && name == CLUSTER => {}
            PatternType::Literal => write!(f, " {}", quoted(name))?,
            PatternType::Prefixed => write!(f, " {}*", quoted(name))?,
        }
        if host == WILDCARD { Ok(()) } else { write!(f, " from {}", quoted(host)) }
    }
}
