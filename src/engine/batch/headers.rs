//! Searches a batch's records for the values of one record header, within a budget.

use super::decompress::{ByteSource, CodecBudget, Decompressed, Plain, RecordsError};
use super::records::{varint, varlong};
use super::{BatchHeader, HEADER_BYTES};

/// The limits of a search. Records beyond them are silently skipped.
#[derive(Debug, Clone, Copy)]
pub struct HeaderSearch {
    /// The maximum number of bytes to scan in an uncompressed batch.
    pub plain_bytes: usize,
    /// The maximum number of bytes to decompress.
    pub decompressed_bytes: usize,
    /// The search stops after this many distinct values.
    pub values: usize,
    /// Longer values are skipped.
    pub value_bytes: usize,
}

/// Returns the distinct values of the record header `key` in one complete, validated batch.
pub fn header_values(batch: &[u8], key: &[u8], search: &HeaderSearch) -> Vec<Vec<u8>> {
    let mut found = Vec::new();
    let Some(header) = BatchHeader::read(batch) else { return found };
    let payload = batch.get(HEADER_BYTES..header.size().unwrap_or(HEADER_BYTES)).unwrap_or_default();
    // An error only ends the search. The values found before it are still returned.
    match header.codec() {
        0 => scan(&mut Plain::new(payload), header.count, key, search, search.plain_bytes, &mut found),
        codec => Decompressed::new(
            codec,
            payload,
            CodecBudget { output_bytes: search.decompressed_bytes, ..CodecBudget::INLINE },
        )
        .and_then(|mut source| scan(&mut source, header.count, key, search, search.decompressed_bytes, &mut found)),
    }
    .unwrap_or_default();
    found
}

fn scan<S: ByteSource>(
    source: &mut S,
    count: i32,
    key: &[u8],
    search: &HeaderSearch,
    limit: usize,
    found: &mut Vec<Vec<u8>>,
) -> Result<(), RecordsError> {
    for _ in 0..count {
        varint(source)?;
        source.byte()?;
        varlong(source)?;
        varint(source)?;
        pass(source, limit)?;
        pass(source, limit)?;
        for _ in 0..varint(source)? {
            if !is_named(source, key, limit)? {
                pass(source, limit)?;
            } else if let Some(value) = value(source, search.value_bytes, limit)?
                && !found.contains(&value)
            {
                found.push(value);
            }
            if found.len() >= search.values {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Reads the length of the next field. Fails if the field extends beyond the budget.
fn length<S: ByteSource>(source: &mut S, limit: usize) -> Result<usize, RecordsError> {
    let length = usize::try_from(varint(source)?).unwrap_or(0);
    if source.taken().saturating_add(length) > limit { Err(RecordsError::OverBudget) } else { Ok(length) }
}

fn pass<S: ByteSource>(source: &mut S, limit: usize) -> Result<(), RecordsError> {
    let length = length(source, limit)?;
    source.skip(length)
}

/// Consumes a header's name and compares it with `key`.
fn is_named<S: ByteSource>(source: &mut S, key: &[u8], limit: usize) -> Result<bool, RecordsError> {
    let length = length(source, limit)?;
    if length != key.len() {
        source.skip(length)?;
        return Ok(false);
    }
    let mut same = true;
    for byte in key {
        same &= source.byte()? == *byte;
    }
    Ok(same)
}

fn value<S: ByteSource>(source: &mut S, longest: usize, limit: usize) -> Result<Option<Vec<u8>>, RecordsError> {
    let length = length(source, limit)?;
    if length > longest {
        source.skip(length)?;
        return Ok(None);
    }
    (0..length).map(|_| source.byte()).collect::<Result<_, _>>().map(Some)
}

#[cfg(test)]
mod tests;
