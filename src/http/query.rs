//! Parses query strings. Routes refuse unknown parameters, because an ignored filter would give wrong results.

use std::str::FromStr;

use percent_encoding::percent_decode_str;

use oncelog_admin_api::{DEFAULT_LIMIT, MAX_LIMIT};
use oncelog_engine::coordinator::describe::{KafkaTxnState, TxnFilter};

use super::ApiError;

/// Percent-decodes a part of a URL, which must be UTF-8.
pub(super) fn decoded(piece: &str) -> Result<String, String> {
    let text = percent_decode_str(piece).decode_utf8().map_err(|_| format!("{piece} is not UTF-8"))?;
    Ok(text.into_owned())
}

pub(super) fn parse<T: FromStr>(name: &str, value: &str, expected: &str) -> Result<T, ApiError> {
    value.parse().map_err(|_| ApiError::invalid(format!("{name} is {value:?}: write {expected}.")))
}

/// One `name=value` of a query string.
#[derive(Clone, Copy)]
pub(super) struct Parameter<'a> {
    pub(super) name: &'a str,
    /// The value before decoding, or `None` if the name has no `=`.
    pub(super) written: Option<&'a str>,
}

impl Parameter<'_> {
    pub(super) fn value(&self) -> Result<String, String> {
        decoded(&self.written.unwrap_or_default().replace('+', " "))
    }
}

/// The parameters that a route has not taken yet, in the order of the request.
pub(super) struct Query<'a>(pub(super) Vec<Parameter<'a>>);

impl<'a> Query<'a> {
    pub(super) fn of(query: &'a str) -> Self {
        let parameter = |pair: &'a str| match pair.split_once('=') {
            Some((name, written)) => Parameter { name, written: Some(written) },
            None => Parameter { name: pair, written: None },
        };
        Self(query.split('&').filter(|pair| !pair.is_empty()).map(parameter).collect())
    }

    /// Removes a parameter and returns its last value. An empty value counts as absent.
    pub(super) fn take(&mut self, name: &str) -> Result<Option<String>, String> {
        let last = self.0.iter().rfind(|parameter| parameter.name == name).map(Parameter::value);
        self.0.retain(|parameter| parameter.name != name);
        Ok(last.transpose()?.filter(|value| !value.is_empty()))
    }

    /// Removes a parameter that may be repeated, and returns its values that are not empty.
    pub(super) fn take_all(&mut self, name: &str) -> Result<Vec<String>, String> {
        let all = self.0.extract_if(.., |parameter| parameter.name == name);
        all.filter(|parameter| parameter.written != Some("")).map(|parameter| parameter.value()).collect()
    }

    /// Like [`take`](Self::take). `expected` says what to write.
    pub(super) fn parsed<T: FromStr>(&mut self, name: &str, expected: &str) -> Result<Option<T>, ApiError> {
        self.take(name).map_err(ApiError::invalid)?.map(|value| parse(name, &value, expected)).transpose()
    }

    /// Refuses the parameters that are left.
    pub(super) fn finish(self) -> Result<(), ApiError> {
        match self.0.iter().map(|parameter| parameter.name).min() {
            None => Ok(()),
            Some(name) => Err(ApiError::invalid(format!("{name} is not a parameter of this route."))),
        }
    }
}

pub(super) fn txn_filter(parameters: &[Parameter<'_>]) -> Result<TxnFilter, String> {
    let mut filter = TxnFilter { limit: DEFAULT_LIMIT, ..TxnFilter::default() };
    for parameter in parameters {
        let name = parameter.name;
        let value = parameter.value()?;
        let number = || value.parse::<i64>().map_err(|_| format!("{name}={value} is not a number"));
        match name {
            "state" => filter.states.push(state(&value)?),
            "prefix" => filter.prefix = value,
            "open_longer_than_ms" => filter.open_longer_than_ms = Some(number()?),
            "limit" => filter.limit = usize::try_from(number()?).unwrap_or(0).min(MAX_LIMIT),
            _ => return Err(format!("{name} is not a filter: use state, prefix, open_longer_than_ms or limit")),
        }
    }
    Ok(filter)
}

fn state(written: &str) -> Result<KafkaTxnState, String> {
    KafkaTxnState::parse(written).ok_or_else(|| {
        let [names, words] =
            [KafkaTxnState::name, KafkaTxnState::word].map(|spell| KafkaTxnState::ALL.map(spell).join(", "));
        format!("{written} is not a state: the states are {names}, or in other words {words}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_value_is_taken_and_decoded() {
        for (written, value, left) in [
            ("a=1&b=2&a=x%20y+z", Ok(Some("x y z")), 1),
            ("&&a=1=2&", Ok(Some("1=2")), 0),
            ("a=1&a=", Ok(None), 0),
            ("a&%61=1", Ok(None), 1),
            ("a=%FF", Err("%FF is not UTF-8"), 0),
        ] {
            let mut query = Query::of(written);
            let taken = query.take("a");
            assert_eq!(taken.as_ref().map(Option::as_deref).map_err(String::as_str), value, "{written}");
            assert_eq!(query.0.len(), left, "{written}");
        }
    }
}
