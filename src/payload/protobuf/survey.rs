//! Walks the bytes of a message before the library builds it. That counts its nodes, also within an `Any`, and finds
//! what the library passes over.

use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor, Syntax};

use oncelog_engine::SortedSet;

use crate::limits::{Flaw, OBJECT_NODES, count, spend};

pub(super) const ANY: &str = "google.protobuf.Any";
/// The library's own limit. One level of a `Struct` is three messages.
const MAX_MESSAGE_DEPTH: usize = 100;

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent findings")]
pub(crate) struct Survey {
    /// The fields that the schema lacks, each as its message and its number.
    pub(super) unknown: SortedSet<String>,
    pub(super) has_map: bool,
    /// Why a strict reader would refuse it.
    pub(crate) invalid: Option<String>,
    has_any: bool,
    /// Whether a message comes in several parts.
    is_split: bool,
}

impl Survey {
    pub(crate) fn of(kind: &MessageDescriptor, mut body: &[u8]) -> Result<Self, Flaw> {
        let mut survey = Self::default();
        survey.walk(Some(kind), &mut body, 0)?;
        // The parts could give an `Any` another type than the one with which its content was counted.
        if survey.has_any && survey.is_split { Err(Flaw::Mismatch) } else { Ok(survey) }
    }

    /// Reads to the end of a message or a group. An unknown group has no `kind`.
    fn walk(&mut self, kind: Option<&MessageDescriptor>, rest: &mut &[u8], depth: usize) -> Result<(), Flaw> {
        if depth >= MAX_MESSAGE_DEPTH {
            return Err(Flaw::TooDeep);
        }
        count(OBJECT_NODES);
        let mut seen = SortedSet::new();
        let mut first_two: [&[u8]; 2] = [&[], &[]];
        while !rest.is_empty() {
            let (number, wire, mut content) = next_field(rest).ok_or(Flaw::Mismatch)?;
            let field = kind.and_then(|kind| kind.get_field(number));
            let inner = field.as_ref().and_then(|field| field.kind().as_message().cloned());
            match (wire, &field) {
                (WireType::EndGroup, _) => break,
                (WireType::StartGroup, _) => self.walk(inner.as_ref(), rest, depth + 1)?,
                (_, Some(_)) if inner.is_some() => self.walk(inner.as_ref(), &mut content, depth + 1)?,
                (_, Some(field)) => self.scalars(field, content),
                (_, None) => count(OBJECT_NODES),
            }
            let is_first = seen.insert(number);
            self.is_split |=
                !is_first && inner.is_some() && field.as_ref().is_some_and(|it| !it.is_list() && !it.is_map());
            self.unknown
                .extend(kind.filter(|_| is_first && field.is_none()).map(|it| format!("{}.{number}", it.name())));
            if let Some(kept) = first_two.get_mut((number as usize).wrapping_sub(1)) {
                *kept = content;
            }
        }
        let Some(kind) = kind else { return Ok(()) };
        spend(kind.fields().len() / 4);
        self.has_map |= kind.is_map_entry();
        if let Some(lacking) =
            kind.fields().find(|it| it.cardinality() == Cardinality::Required && !seen.contains(&it.number()))
        {
            self.invalid = Some(format!("the field {} is missing", lacking.full_name()));
        }
        let [first, mut second] = first_two;
        let is_finite = match kind.full_name() {
            ANY => {
                self.has_any = true;
                // The library copies the content three times.
                count(second.len() / 16);
                return packed_in(kind, first)
                    .map_or(Ok(()), |packed| self.walk(Some(&packed), &mut second, depth + 1));
            }
            "google.protobuf.FloatValue" => first.try_into().map(f32::from_le_bytes).map_or(true, f32::is_finite),
            "google.protobuf.DoubleValue" => first.try_into().map(f64::from_le_bytes).map_or(true, f64::is_finite),
            _ => true,
        };
        // The library would show null.
        if is_finite { Ok(()) } else { Err(Flaw::Unmapped("a wrapper holds NaN or infinity".to_owned())) }
    }

    /// `content` is one value, or several that are packed.
    fn scalars(&mut self, field: &FieldDescriptor, mut content: &[u8]) {
        let kind = field.kind();
        count(match kind.wire_type() {
            WireType::Varint => content.iter().filter(|byte| **byte < 0x80).count(),
            WireType::ThirtyTwoBit => content.len() / 4,
            WireType::SixtyFourBit => content.len() / 8,
            WireType::LengthDelimited | WireType::StartGroup | WireType::EndGroup => 1,
        });
        if let Kind::Enum(choices) = kind
            && choices.parent_file().syntax() == Syntax::Proto2
        {
            let mut numbers = std::iter::from_fn(|| decode_varint(&mut content).ok());
            if numbers
                .any(|number| i32::try_from(number.cast_signed()).ok().and_then(|it| choices.get_value(it)).is_none())
            {
                self.invalid = Some(format!("the field {} must be a value of {}", field.full_name(), choices.name()));
            }
        }
    }
}

/// Returns the message that the type URL of an `Any` names.
pub(super) fn packed_in(any: &MessageDescriptor, url: &[u8]) -> Option<MessageDescriptor> {
    any.parent_pool().get_message_by_name(str::from_utf8(url).ok()?.rsplit('/').next()?)
}

/// Returns the number of the next field, its wire type and its content.
pub(super) fn next_field<'a>(rest: &mut &'a [u8]) -> Option<(u32, WireType, &'a [u8])> {
    let (number, wire) = decode_key(rest).ok()?;
    let length = match wire {
        WireType::LengthDelimited => usize::try_from(decode_varint(rest).ok()?).ok()?,
        WireType::Varint => rest.iter().position(|byte| *byte < 0x80)? + 1,
        WireType::SixtyFourBit => 8,
        WireType::ThirtyTwoBit => 4,
        WireType::StartGroup | WireType::EndGroup => 0,
    };
    Some((number, wire, rest.split_off(..length)?))
}
