//! Reads and writes flexible messages that the codec lacks, from one list of their fields.

use bytes::BufMut;

use crate::cursor::{Cursor, Malformed, Width};

pub(super) type Read<T> = Result<T, Malformed>;

/// A value in a flexible message.
pub(super) trait Field: Sized {
    fn put(&self, out: &mut Vec<u8>, version: i16);
    fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self>;
}

macro_rules! numbers {
    ($($number:ty),+) => {$(
        impl Field for $number {
            fn put(&self, out: &mut Vec<u8>, _: i16) {
                out.put_slice(&self.to_be_bytes());
            }

            fn take(from: &mut Cursor<'_>, _: i16) -> Read<Self> {
                from.exactly().map(Self::from_be_bytes)
            }
        }
    )+};
}

numbers!(i8, i16, u16, i32, i64);

impl Field for bool {
    fn put(&self, out: &mut Vec<u8>, _: i16) {
        out.put_u8(u8::from(*self));
    }

    fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
        Ok(i8::take(from, version)? != 0)
    }
}

fn put_length(out: &mut Vec<u8>, length: Option<usize>) {
    prost::encoding::encode_varint(length.map_or(0, |length| length as u64 + 1), out);
}

impl Field for String {
    fn put(&self, out: &mut Vec<u8>, _: i16) {
        put_length(out, Some(self.len()));
        out.put_slice(self.as_bytes());
    }

    fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
        <Option<Self> as Field>::take(from, version)?.ok_or(Malformed::ForbiddenNull)
    }
}

impl Field for Option<String> {
    fn put(&self, out: &mut Vec<u8>, version: i16) {
        match self {
            Some(text) => text.put(out, version),
            None => put_length(out, None),
        }
    }

    fn take(from: &mut Cursor<'_>, _: i16) -> Read<Self> {
        let Some(length) = from.length(Width::Compact)? else { return Ok(None) };
        str::from_utf8(from.take(length)?).map(|text| Some(text.to_owned())).map_err(|_| Malformed::NotUtf8)
    }
}

impl<T: Field> Field for Vec<T> {
    fn put(&self, out: &mut Vec<u8>, version: i16) {
        put_length(out, Some(self.len()));
        self.iter().for_each(|item| item.put(out, version));
    }

    fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
        <Option<Self> as Field>::take(from, version)?.ok_or(Malformed::ForbiddenNull)
    }
}

impl<T: Field> Field for Option<Vec<T>> {
    fn put(&self, out: &mut Vec<u8>, version: i16) {
        match self {
            Some(items) => items.put(out, version),
            None => put_length(out, None),
        }
    }

    /// It allocates for the items that it finds, not for their count.
    fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
        from.length(Width::Compact)?.map(|count| (0..count).map(|_| T::take(from, version)).collect()).transpose()
    }
}

/// Defines structs that end with tagged fields. A field with `in` exists only in those versions.
macro_rules! structs {
    ($($(#[$doc:meta])* $name:ident {
        $($(#[$field_doc:meta])* $field:ident: $kind:ty $([in $versions:pat])?,)+
    })+) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Default)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $kind,)+
        }

        impl Field for $name {
            fn put(&self, out: &mut Vec<u8>, version: i16) {
                $(if true $(&& matches!(version, $versions))? {
                    self.$field.put(out, version);
                })+
                out.push(0);
            }

            fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
                let read = Self {
                    $($field: if true $(&& matches!(version, $versions))? {
                        Field::take(from, version)?
                    } else {
                        Default::default()
                    },)+
                };
                from.skip_tags(&mut { u32::MAX }).map(|()| read)
            }
        }

        impl Field for Option<$name> {
            fn put(&self, out: &mut Vec<u8>, version: i16) {
                (if self.is_some() { 1_i8 } else { -1 }).put(out, version);
                self.iter().for_each(|value| value.put(out, version));
            }

            fn take(from: &mut Cursor<'_>, version: i16) -> Read<Self> {
                (i8::take(from, version)? == 1).then(|| Field::take(from, version)).transpose()
            }
        }
    )+};
}

/// Gives messages the codec's traits, so that handlers and clients treat them like all others. They decode from one
/// contiguous buffer.
macro_rules! messages {
    ($($name:ident, header $header:literal;)+) => {$(
        impl Message for $name {
            const VERSIONS: VersionRange = VersionRange { min: 0, max: 1 };
            const DEPRECATED_VERSIONS: Option<VersionRange> = None;
        }

        impl HeaderVersion for $name {
            fn header_version(_: i16) -> i16 {
                $header
            }
        }

        impl Encodable for $name {
            fn encode<B: ByteBufMut>(&self, buffer: &mut B, version: i16) -> anyhow::Result<()> {
                let mut out = Vec::new();
                self.put(&mut out, version);
                buffer.put_slice(&out);
                Ok(())
            }

            fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
                let mut out = Vec::new();
                self.put(&mut out, version);
                Ok(out.len())
            }
        }

        impl Decodable for $name {
            fn decode<B: ByteBuf>(buffer: &mut B, version: i16) -> anyhow::Result<Self> {
                let mut from = Cursor::new(buffer.chunk());
                let message = Self::take(&mut from, version)?;
                buffer.advance(buffer.chunk().len() - from.remaining());
                Ok(message)
            }
        }
    )+};
}

pub(super) use {messages, structs};
