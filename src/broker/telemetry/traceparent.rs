//! Parses the W3C `traceparent` header of records. The value is untrusted, so only the exact format is accepted.

use opentelemetry::trace::{SpanContext, SpanId, TraceFlags, TraceId, TraceState};

use oncelog_engine::batch::headers::{HeaderSearch, header_values};

const NAME: &[u8] = b"traceparent";
/// The length of a version 00 value.
const LENGTH: usize = 55;
/// Limits the search in one batch, because compressed records are decompressed just for this.
const SEARCH: HeaderSearch =
    HeaderSearch { plain_bytes: 256 << 10, decompressed_bytes: 64 << 10, values: MAX_PER_BATCH, value_bytes: LENGTH };
const MAX_PER_BATCH: usize = 8;

/// Returns the distinct trace contexts in a batch's records, within the limits of [`SEARCH`].
pub(super) fn of_batch(batch: &[u8]) -> Vec<SpanContext> {
    header_values(batch, NAME, &SEARCH).iter().filter_map(|value| read(value)).collect()
}

/// Parses `00-<32 digits>-<16 digits>-<2 digits>` in lowercase hexadecimal. Neither id may be all zeros. Later versions
/// are accepted only if they have the same length.
fn read(value: &[u8]) -> Option<SpanContext> {
    let text = std::str::from_utf8(value).ok().filter(|text| text.len() == LENGTH)?;
    let mut fields = text.split('-');
    let mut digits = |count: usize| {
        let field = fields.next().filter(|field| field.len() == count)?;
        field.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f')).then_some(field)
    };
    let version = digits(2).filter(|version| *version != "ff");
    let trace = TraceId::from_hex(digits(32).filter(|_| version.is_some())?).ok()?;
    let span = SpanId::from_hex(digits(16)?).ok()?;
    let flags = u8::from_str_radix(digits(2)?, 16).ok()?;
    let flags = TraceFlags::new(flags) & TraceFlags::SAMPLED;
    let context = SpanContext::new(trace, span, flags, true, TraceState::NONE);
    context.is_valid().then_some(context)
}

#[cfg(test)]
mod tests;
