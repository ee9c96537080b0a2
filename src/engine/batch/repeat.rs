//! Tells a client's retry from a batch that reuses its sequence numbers for other records (T-352).
//!
//! Only what every retry keeps is compared: the keys, the values and the headers of the records. KafkaJS gives a retry new
//! timestamps, and the topic may have changed the time or the compression of the stored batch. Sarama runs its interceptors
//! again, so a retry may have further headers after those that were stored.

use super::decompress::{ByteSource, CodecBudget, Decompressed, Plain, RecordsError};
use super::records::{varint, varlong};
use super::{BatchHeader, HEADER_BYTES};
use crate::known_bugs::{Bug, is_in};

/// Two batches with the same producer and sequences.
#[derive(Debug, Clone, Copy)]
pub struct RepeatedBatch<'a> {
    /// What the log has at the offsets of the first one.
    pub stored: &'a [u8],
    pub sent: &'a [u8],
}

/// Why a comparison ends early.
enum Stop {
    Differs,
    Unreadable(RecordsError),
}

impl From<RecordsError> for Stop {
    fn from(error: RecordsError) -> Self {
        Self::Unreadable(error)
    }
}

/// A batch's header, and its records as they are compressed.
type Parts<'a> = (BatchHeader, &'a [u8]);

impl<'a> RepeatedBatch<'a> {
    /// Whether the records must be decoded to tell. If not, the batch is a duplicate.
    pub fn needs_decoding(self) -> bool {
        self.unequal_parts().is_some()
    }

    pub fn has_same_records(self, budget: CodecBudget) -> Result<bool, RecordsError> {
        let Some(((header, stored), sent)) = self.unequal_parts() else { return Ok(true) };
        let compared = match header.codec() {
            0 => compare_with(&mut Plain::new(stored), sent, budget),
            codec => compare_with(&mut Decompressed::new(codec, stored, budget)?, sent, budget),
        };
        match compared {
            Ok(()) => Ok(true),
            Err(Stop::Differs) => Ok(false),
            Err(Stop::Unreadable(error)) => Err(error),
        }
    }

    /// Returns `None` for equal bytes, and also if retention, compaction or a repair has taken any of the stored records.
    /// Nothing can be compared then, and a retry must not fail.
    fn unequal_parts(self) -> Option<(Parts<'a>, Parts<'a>)> {
        let (stored, sent) = parts(self.stored).zip(parts(self.sent))?;
        let identity = |header: &BatchHeader| (header.producer(), header.base_sequence, header.count);
        let is_whole = identity(&stored.0) == identity(&sent.0);
        let is_equal = stored.0.codec() == sent.0.codec() && stored.1 == sent.1;
        (is_whole && !is_equal && !is_in(Bug::OtherRecordsTakenForDuplicate)).then_some((stored, sent))
    }
}

fn parts(batch: &[u8]) -> Option<Parts<'_>> {
    let header = BatchHeader::read(batch)?;
    Some((header, batch.get(HEADER_BYTES..header.size()?)?))
}

fn compare_with(stored: &mut impl ByteSource, (header, sent): Parts<'_>, budget: CodecBudget) -> Result<(), Stop> {
    let mut records = 0..header.count;
    if header.codec() == 0 {
        let mut sent = Plain::new(sent);
        return records.try_for_each(|_| compare_record(stored, &mut sent));
    }
    let mut sent = Decompressed::new(header.codec(), sent, budget)?;
    records.try_for_each(|_| compare_record(stored, &mut sent))
}

fn compare_record(stored: &mut impl ByteSource, sent: &mut impl ByteSource) -> Result<(), Stop> {
    skip_to_key(stored)?;
    let sent_end = skip_to_key(sent)?;
    compare_field(stored, sent)?;
    compare_field(stored, sent)?;
    let headers = varint(stored)?;
    if varint(sent)? < headers {
        return Err(Stop::Differs);
    }
    for _ in 0..headers {
        compare_field(stored, sent)?;
        compare_field(stored, sent)?;
    }
    Ok(sent.skip(sent_end.saturating_sub(sent.taken()))?)
}

/// Passes a record's length, attributes, timestamp and offset, and returns the position at which the record ends.
fn skip_to_key(source: &mut impl ByteSource) -> Result<usize, RecordsError> {
    let size = usize::try_from(varint(source)?).map_err(|_| RecordsError::Record)?;
    let end = source.taken().saturating_add(size);
    source.byte()?;
    varlong(source)?;
    varint(source)?;
    Ok(end)
}

fn compare_field(stored: &mut impl ByteSource, sent: &mut impl ByteSource) -> Result<(), Stop> {
    let length = varint(stored)?;
    if varint(sent)? != length {
        return Err(Stop::Differs);
    }
    // A null field has a negative length, and no bytes.
    stored.pieces(usize::try_from(length).unwrap_or(0), |mut expected| {
        sent.pieces(expected.len(), |found| {
            expected = expected.strip_prefix(found).ok_or(Stop::Differs)?;
            Ok(())
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::samples::{TestRecord, assemble, compress, encode, header};

    /// The value spans several windows of a decoder.
    fn records() -> Vec<TestRecord> {
        let headers = vec![("a", Some("1")), ("b", None)];
        let large =
            TestRecord { key: Some(b"k".to_vec()), value: Some(vec![7; 40_000]), headers, ..TestRecord::default() };
        vec![large, TestRecord { value: Some(Vec::new()), ..TestRecord::default() }]
    }

    fn batch(records: &[TestRecord], codec: i16) -> Vec<u8> {
        let plain = header(i32::try_from(records.len()).unwrap());
        let header = BatchHeader { attributes: codec, producer_id: 7, producer_epoch: 0, base_sequence: 3, ..plain };
        assemble(&header, &compress(codec, &encode(records)))
    }

    #[test]
    fn a_retry_has_the_same_keys_values_and_headers() {
        type Change = fn(&mut Vec<TestRecord>);
        let rows: [(&str, Change, bool); 10] = [
            ("nothing", |_| {}, true),
            ("a timestamp", |records| records[1].delta_ms = 1_000, true),
            ("a further header", |records| records[0].headers.push(("a", Some("2"))), true),
            ("the end of a value", |records| records[0].value.as_mut().unwrap()[39_999] = 8, false),
            ("a key", |records| records[0].key = Some(b"l".to_vec()), false),
            ("null for an empty value", |records| records[1].value = None, false),
            ("a header's value", |records| records[0].headers[1].1 = Some(""), false),
            ("a header's name", |records| records[0].headers[0].0 = "c", false),
            ("one header less", |records| records[0].headers.truncate(1), false),
            ("the order", |records| records.reverse(), false),
        ];
        for (what, change, is_same) in rows {
            let mut changed = records();
            change(&mut changed);
            for (stored_codec, sent_codec) in [(0, 0), (0, 1), (2, 0), (3, 4), (4, 4)] {
                let repeat =
                    RepeatedBatch { stored: &batch(&records(), stored_codec), sent: &batch(&changed, sent_codec) };
                let found = repeat.has_same_records(CodecBudget::MAX);
                assert_eq!(found, Ok(is_same), "T-352: {what}, codecs {stored_codec} and {sent_codec}");
            }
        }
    }

    #[test]
    fn a_batch_whose_original_is_not_whole_is_a_duplicate() {
        let sent = batch(&[TestRecord::default(), TestRecord::default()], 0);
        let filler = assemble(&BatchHeader { count: 0, ..header(2) }, &[]);
        for (what, stored) in [("deleted", Vec::new()), ("thinned", batch(&records()[..1], 0)), ("repaired", filler)] {
            assert_eq!(
                RepeatedBatch { stored: &stored, sent: &sent }.has_same_records(CodecBudget::MAX),
                Ok(true),
                "{what}"
            );
        }
    }
}
