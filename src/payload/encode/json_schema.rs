//! Checks JSON against a JSON Schema, of draft 4 to 2020-12. `format` is only a note, as in the later drafts. A schema
//! with a keyword that is not checked here refuses every value that reaches it.

use std::cmp::Ordering;

use apache_avro::BigDecimal;
use serde_json::Value;
use serde_json::value::RawValue;

use super::Place;
use crate::json::{decimal, respell};
use crate::json_record::compact;
use crate::limits::spend;
use crate::node::{Field, Node};
use crate::schema::Source;

const UNCHECKED: [&str; 6] =
    ["unevaluatedProperties", "unevaluatedItems", "$dynamicRef", "$recursiveRef", "minContains", "maxContains"];

/// A schema and those that it refers to, each with its name.
pub(crate) struct Documents {
    all: Vec<(String, Value)>,
    pub(super) is_string: bool,
}

enum Failure {
    Misfit(String),
    /// The schema cannot be applied, which `not` or `anyOf` must not take for a misfit.
    Unusable(String),
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self::Misfit(why)
    }
}

type Checked = Result<(), Failure>;

impl Documents {
    pub(crate) fn parse(text: &str, references: &[Source]) -> Result<Self, String> {
        let sources = [("", text)].into_iter().chain(references.iter().map(|it| (&*it.name, &*it.text)));
        let parsed = sources.map(|(name, text)| Ok((name.to_owned(), serde_json::from_str(text)?)));
        let all: Vec<(String, Value)> = parsed.collect::<serde_json::Result<_>>().map_err(|error| error.to_string())?;
        let is_string = all.first().is_some_and(|(_, root)| root.get("type").is_some_and(|kind| kind == "string"));
        Ok(Self { all, is_string })
    }

    pub(super) fn encode(&self, json: &RawValue, out: &mut Vec<u8>) -> Result<(), String> {
        let place = &Place::default();
        let (_, root) = self.all.first().ok_or("the schema is not loaded")?;
        let checked = Walk { documents: self, root }.check(root, json, place);
        checked.map_err(|(Failure::Misfit(why) | Failure::Unusable(why))| why)?;
        out.extend(compact(json.get()).map_err(|_| place.wrong("has half of a surrogate pair"))?);
        Ok(())
    }
}

#[derive(Clone, Copy)]
struct Walk<'a> {
    documents: &'a Documents,
    /// The document to which `#` refers.
    root: &'a Value,
}

impl Walk<'_> {
    fn fits(self, schema: &Value, json: &RawValue, place: &Place<'_>) -> Result<Result<(), String>, Failure> {
        match self.check(schema, json, place) {
            Ok(()) => Ok(Ok(())),
            Err(Failure::Misfit(why)) => Ok(Err(why)),
            Err(unusable) => Err(unusable),
        }
    }

    fn check(self, schema: &Value, json: &RawValue, place: &Place<'_>) -> Checked {
        let place = &place.within("");
        if schema == false {
            return Err(place.wrong("is not allowed by the schema").into());
        } else if let Some(keyword) = UNCHECKED.iter().find(|keyword| schema.get(keyword).is_some()) {
            return Err(Failure::Unusable(format!("oncelog cannot check the keyword {keyword}")));
        }
        let node = place.read(json)?;
        check_kind(schema, &node, json, place)?;
        match node {
            Node::Null | Node::Bool => {}
            Node::Number(text) => check_number(schema, text, place)?,
            Node::Text(text) => {
                check_size(schema, ["minLength", "maxLength", "characters"], text.chars().count(), place)?;
                if let Some(pattern) = schema.get("pattern").and_then(Value::as_str)
                    && !matches(pattern, &text)?
                {
                    return Err(place.wrong(&format!("must match {pattern:.200}")).into());
                }
            }
            Node::List(items) => self.check_list(schema, &items, place)?,
            Node::Object(fields) => self.check_object(schema, &fields, json, place)?,
        }
        self.check_combined(schema, json, place)
    }

    fn check_combined(self, schema: &Value, json: &RawValue, place: &Place<'_>) -> Checked {
        if let Some(target) = schema.get("$ref").and_then(Value::as_str) {
            let (name, pointer) = target.split_once('#').unwrap_or((target, ""));
            let mut named = self
                .documents
                .all
                .iter()
                .filter(|(known, it)| known == name || it.get("$id").is_some_and(|id| id == name));
            let root = if name.is_empty() { Some(self.root) } else { named.next().map(|(_, document)| document) };
            let unknown = || Failure::Unusable(format!("oncelog cannot follow the reference {target:.200}"));
            let (root, inner) = root.zip(root.and_then(|root| root.pointer(pointer))).ok_or_else(unknown)?;
            Self { root, ..self }.check(inner, json, place)?;
        }
        listed(schema.get("allOf")).iter().try_for_each(|inner| self.check(inner, json, place))?;
        for keyword in ["anyOf", "oneOf"] {
            let choices = listed(schema.get(keyword));
            let mut misfits = Vec::new();
            for inner in choices {
                misfits.extend(self.fits(inner, json, place)?.err());
            }
            match choices.len() - misfits.len() {
                0 if !misfits.is_empty() => return Err(format!("{:.1000}", misfits.join(", or ")).into()),
                2.. if keyword == "oneOf" => return Err(place.wrong("fits more than one choice of oneOf").into()),
                _ => {}
            }
        }
        if let Some(inner) = schema.get("not")
            && self.fits(inner, json, place)?.is_ok()
        {
            return Err(place.wrong("is excluded by the schema").into());
        }
        let Some(condition) = schema.get("if") else { return Ok(()) };
        let branch = if self.fits(condition, json, place)?.is_ok() { "then" } else { "else" };
        schema.get(branch).map_or(Ok(()), |inner| self.check(inner, json, place))
    }

    fn check_list(self, schema: &Value, items: &[&RawValue], place: &Place<'_>) -> Checked {
        check_size(schema, ["minItems", "maxItems", "elements"], items.len(), place)?;
        let (first, others) = match schema.get("items") {
            Some(Value::Array(first)) => (first.as_slice(), schema.get("additionalItems")),
            others => (listed(schema.get("prefixItems")), others),
        };
        let mut seen = oncelog_engine::SortedSet::new();
        let mut lacking = schema.get("contains");
        for (index, item) in items.iter().enumerate() {
            let name = index.to_string();
            let place = &place.within(&name);
            first.get(index).or(others).map_or(Ok(()), |inner| self.check(inner, item, place))?;
            if schema.get("uniqueItems").is_some_and(|it| it == true) && !seen.insert(canonical(item.get())) {
                return Err(place.wrong("repeats an earlier element").into());
            }
            if let Some(wanted) = lacking
                && self.fits(wanted, item, place)?.is_ok()
            {
                lacking = None;
            }
        }
        lacking.map_or(Ok(()), |_| Err(place.wrong("lacks the element that the schema demands").into()))
    }

    fn check_object(self, schema: &Value, fields: &[Field<'_>], json: &RawValue, place: &Place<'_>) -> Checked {
        check_size(schema, ["minProperties", "maxProperties", "fields"], fields.len(), place)?;
        let mut required: Vec<&Value> = listed(schema.get("required")).iter().collect();
        for (name, value) in fields {
            for keyword in ["dependencies", "dependentRequired", "dependentSchemas"] {
                match schema.get(keyword).and_then(|all| all.get(&**name)) {
                    Some(Value::Array(names)) => required.extend(names),
                    Some(inner) => self.check(inner, json, place)?,
                    None => {}
                }
            }
            let place = &place.within(name);
            if let Some(inner) = schema.get("propertyNames") {
                self.check(inner, &serde_json::value::to_raw_value(name).map_err(|error| error.to_string())?, place)?;
            }
            let mut rules: Vec<&Value> =
                schema.get("properties").and_then(|all| all.get(&**name)).into_iter().collect();
            for (pattern, inner) in schema.get("patternProperties").and_then(Value::as_object).into_iter().flatten() {
                rules.extend(matches(pattern, name)?.then_some(inner));
            }
            rules.extend(schema.get("additionalProperties").filter(|_| rules.is_empty()));
            rules.into_iter().try_for_each(|inner| self.check(inner, value, place))?;
        }
        match required
            .into_iter()
            .filter_map(Value::as_str)
            .find(|wanted| fields.iter().all(|(name, _)| name != wanted))
        {
            Some(name) => Err(place.within(name).wrong("is missing").into()),
            None => Ok(()),
        }
    }
}

/// Checks `type`, `enum` and `const`.
fn check_kind(schema: &Value, node: &Node<'_>, json: &RawValue, place: &Place<'_>) -> Result<(), String> {
    let kinds: &[&str] = match node {
        Node::Null => &["null"],
        Node::Bool => &["boolean"],
        Node::Number(text) if decimal(text).is_some_and(|number| number.is_integer()) => &["integer", "number"],
        Node::Number(_) => &["number"],
        Node::Text(_) => &["string"],
        Node::List(_) => &["array"],
        Node::Object(_) => &["object"],
    };
    if let Some(wanted) = schema.get("type")
        && !kinds.iter().any(|kind| wanted == kind || listed(Some(wanted)).iter().any(|it| it == kind))
    {
        return Err(place.wrong(&format!("must have the type {wanted}")));
    }
    let only = schema.get("const").map(std::slice::from_ref);
    for allowed in only.into_iter().chain(schema.get("enum").map(|all| listed(Some(all)))) {
        let given = canonical(json.get());
        let is_given = |it: &Value| match (it, node) {
            (Value::String(one), Node::Text(other)) => one == other,
            (_, _) => given == canonical(&it.to_string()),
        };
        spend(allowed.len() / 64);
        if !allowed.iter().any(is_given) {
            return Err(place.needs(&format!("one of {:.200}", Value::from(allowed).to_string())));
        }
    }
    Ok(())
}

fn check_number(schema: &Value, text: &str, place: &Place<'_>) -> Result<(), String> {
    let limit = |keyword: &str| decimal(&schema.get(keyword)?.as_number()?.to_string());
    let number = || decimal(text).ok_or_else(|| place.wrong("has too many digits"));
    for (bound, exclusive, beyond, words) in [
        ("minimum", "exclusiveMinimum", Ordering::Less, ["at least", "more than"]),
        ("maximum", "exclusiveMaximum", Ordering::Greater, ["at most", "less than"]),
    ] {
        // In draft 4, the second keyword only says that the first is exclusive.
        let is_exclusive = schema.get(exclusive).is_some_and(|it| it == true);
        for (limit, is_exclusive) in [(limit(bound), is_exclusive), (limit(exclusive), true)] {
            let Some(limit) = limit else { continue };
            let order = number()?.cmp(&limit);
            if order == beyond || is_exclusive && order.is_eq() {
                let [within, strictly] = words;
                return Err(place.needs(&format!("{} {limit}", if is_exclusive { strictly } else { within })));
            }
        }
    }
    let zero = BigDecimal::default();
    match limit("multipleOf").filter(|step| *step > zero) {
        Some(step) if number()? % &step != zero => Err(place.needs(&format!("a multiple of {step}"))),
        Some(_) | None => Ok(()),
    }
}

fn check_size(schema: &Value, [min, max, unit]: [&str; 3], size: usize, place: &Place<'_>) -> Result<(), String> {
    let limit = |keyword: &str| schema.get(keyword)?.as_u64();
    match (limit(min), limit(max)) {
        (Some(min), _) if (size as u64) < min => Err(place.wrong(&format!("must have at least {min} {unit}"))),
        (_, Some(max)) if size as u64 > max => Err(place.wrong(&format!("must have at most {max} {unit}"))),
        (_, _) => Ok(()),
    }
}

fn canonical(json: &str) -> Option<String> {
    let mut text = String::new();
    let spelled = respell(json, &mut |piece| {
        spend(2 + piece.len() / 4);
        text.push_str(piece);
    });
    spelled.map(|()| text)
}

fn listed(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn matches(pattern: &str, text: &str) -> Result<bool, Failure> {
    let unusable = |_| Failure::Unusable(format!("oncelog cannot check the pattern {pattern:.200}"));
    Ok(regex_lite::Regex::new(pattern).map_err(unusable)?.is_match(text))
}
