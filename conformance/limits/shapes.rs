//! Makes an API's largest requests from its shape, so that no array and no field is left out.
//!
//! Every kind of thing has the same names as in `loads.rs`, so a request refers to what exists.

use bytes::BufMut;
use oncelog_wire::Api;
use oncelog_wire::guard::check;
use oncelog_wire::guard::shapes::{self, FieldKind, Shape, ShapeField};

use crate::loads::name;
use crate::raw::framed;
use crate::table::row;

/// What a broker with 64 MiB accepts.
const MAX_DECODED_BYTES: usize = 4 << 20;
const MAX_WORK_BYTES: usize = 8 << 20;
const MAX_FRAME_BYTES: usize = (16 << 20) - 64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entries {
    Distinct,
    Equal,
    /// With the longest names that topics can have.
    Long,
    /// With the longest strings of the protocol.
    Longest,
    /// Only the strings outside the array are that long, which a handler might copy for each entry.
    UnderLongest,
    /// Whatever can be null is null, which often means "all".
    Null,
}

struct Writer<'a> {
    api: Api,
    version: i16,
    topic_ids: &'a [[u8; 16]],
    entries: Entries,
    /// The number of the array or block to stretch, in the order of the request, and its length.
    stretched: (usize, usize),
    out: Vec<u8>,
}

/// Returns the frames, each with a description.
pub(crate) fn worst(api: Api, topic_ids: &[[u8; 16]]) -> impl Iterator<Item = (String, Vec<u8>)> {
    let version = row(api).version.unwrap_or(api.versions().highest);
    let body = move |entries, stretched| {
        let mut writer = Writer { api, version, topic_ids, entries, stretched, out: Vec::new() };
        writer.shape(shapes::of(api), 0, None);
        writer.out
    };
    let fits = move |body: &[u8]| {
        let size = check(api, version, body);
        body.len() <= MAX_FRAME_BYTES
            && size.is_ok_and(|size| size.decoded_bytes <= MAX_DECODED_BYTES && size.work_bytes <= MAX_WORK_BYTES)
    };
    let kinds = [Entries::Distinct, Entries::Equal, Entries::Long, Entries::Longest, Entries::UnderLongest];
    let stretched = (0..stretchable(shapes::of(api), version)).flat_map(move |at| kinds.map(|entries| (entries, at)));
    let stretched = stretched.map(move |(entries, at)| {
        let [one, two] = [1, 2].map(|length| body(entries, (at, length)));
        let [one_size, two_size] = [&one, &two].map(|body| check(api, version, body).unwrap());
        let most = |limit: usize, one: usize, two: usize| limit.checked_div(two - one).unwrap_or(usize::MAX);
        let mut length = most(MAX_WORK_BYTES, one_size.work_bytes, two_size.work_bytes).min(most(
            MAX_FRAME_BYTES,
            one.len(),
            two.len(),
        ));
        length = length.min(most(MAX_DECODED_BYTES, one_size.decoded_bytes, two_size.decoded_bytes));
        loop {
            let largest = body(entries, (at, length));
            if fits(&largest) {
                return (format!("array {at}, {length} {entries:?}"), largest);
            }
            length -= length.div_ceil(30);
        }
    });
    let plain =
        [Entries::Null, Entries::Longest].map(|entries| (format!("{entries:?}"), body(entries, (usize::MAX, 0))));
    plain.into_iter().chain(stretched).map(move |(name, body)| {
        let mut frame = [api.key(), version, 0, 1, -1].map(i16::to_be_bytes).concat();
        frame.extend(api.is_flexible(version).then_some(0));
        (name, framed(&[frame, body].concat()))
    })
}

/// Counts the arrays and blocks of bytes.
fn stretchable(shape: &Shape, version: i16) -> usize {
    shape.fields_in(version).map(|field| stretchable_in(field, version)).sum()
}

fn stretchable_in(field: &ShapeField, version: i16) -> usize {
    match field.kind {
        FieldKind::Fixed(_) | FieldKind::Text | FieldKind::Maybe(_) | FieldKind::Struct(_) => 0,
        FieldKind::Blob | FieldKind::FixedList(_) | FieldKind::TextList => 1,
        FieldKind::List(shape) => 1 + stretchable(shape, version),
    }
}

impl Writer<'_> {
    /// `at` is the number of the shape's first array, and `entry` its position within the stretched one.
    fn shape(&mut self, shape: &Shape, mut at: usize, entry: Option<usize>) {
        let mut index = entry;
        for field in shape.fields_in(self.version) {
            // The first number of an entry is its partition, unless a name has told the entries apart.
            let is_key = matches!(field.kind, FieldKind::Text | FieldKind::Fixed(4 | 16));
            let partition = if is_key { index.take() } else { None };
            self.field(field, at, entry, partition);
            at += stretchable_in(field, self.version);
        }
        if self.api.is_flexible(self.version) {
            self.out.put_u8(0);
        }
    }

    fn field(&mut self, field: &ShapeField, at: usize, entry: Option<usize>, partition: Option<usize>) {
        let is_stretched = at == self.stretched.0;
        let length = if is_stretched { self.stretched.1 } else { 1 };
        let is_equal = self.entries == Entries::Equal;
        let each = (0..length).map(|number| if is_stretched { Some(if is_equal { 0 } else { number }) } else { entry });
        match field.kind {
            FieldKind::Fixed(16) => self.out.extend(
                self.topic_ids
                    .get(entry.unwrap_or(0))
                    .copied()
                    .unwrap_or((entry.unwrap_or(0) as u128 + 2).to_be_bytes()),
            ),
            FieldKind::Fixed(1) => self.out.put_u8(row(self.api).byte),
            FieldKind::Fixed(width) => self.out.put_uint(partition.unwrap_or(usize::from(width == 2)) as u64, width),
            FieldKind::Maybe(_) | FieldKind::Struct(_) => self.out.put_i8(-1),
            FieldKind::Text | FieldKind::Blob | FieldKind::FixedList(_) | FieldKind::TextList | FieldKind::List(_)
                if self.entries == Entries::Null && self.version >= field.null_since =>
            {
                self.length(None, matches!(field.kind, FieldKind::Text));
            }
            FieldKind::Text => self.text(entry),
            FieldKind::Blob => {
                self.length(Some(length), false);
                self.out.put_bytes(0, length);
            }
            FieldKind::FixedList(width) => {
                self.length(Some(length), false);
                each.for_each(|number| {
                    self.out.put_uint(number.filter(|_| is_stretched && width > 1).unwrap_or(0) as u64, width)
                });
            }
            FieldKind::TextList => {
                self.length(Some(length), false);
                each.for_each(|entry| self.text(entry));
            }
            FieldKind::List(shape) => {
                self.length(Some(length), false);
                each.for_each(|entry| self.shape(shape, at + 1, entry));
            }
        }
    }

    fn text(&mut self, entry: Option<usize>) {
        let bytes = match self.entries {
            Entries::Long => 249,
            Entries::Longest => 32_767,
            Entries::UnderLongest if entry.is_none() => 32_767,
            Entries::Distinct | Entries::Equal | Entries::UnderLongest | Entries::Null => 0,
        };
        let name = name(entry.unwrap_or(0), bytes);
        self.length(Some(name.len()), true);
        self.out.extend_from_slice(name.as_bytes());
    }

    fn length(&mut self, length: Option<usize>, is_text: bool) {
        if self.api.is_flexible(self.version) {
            let mut rest = length.map_or(0, |length| length + 1);
            while rest >= 0x80 {
                self.out.put_u8(rest.to_le_bytes()[0] | 0x80);
                rest >>= 7;
            }
            self.out.put_u8(rest.to_le_bytes()[0]);
        } else {
            self.out.put_int(length.map_or(-1, |length| length as i64), if is_text { 2 } else { 4 });
        }
    }
}
