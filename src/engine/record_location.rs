//! Names one record for people.

use std::fmt;
use std::str::FromStr;

use crate::Offset;

/// A location is written as `TOPIC:PARTITION:OFFSET`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordLocation {
    pub topic: String,
    pub partition: i32,
    pub offset: Offset,
}

impl FromStr for RecordLocation {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parsed = || {
            let (place, offset) = text.rsplit_once(':')?;
            // Tables print a partition as `orders-0`.
            let (topic, partition) = place.split_once(':').or_else(|| place.rsplit_once('-'))?;
            let place =
                Self { topic: topic.to_owned(), partition: partition.parse().ok()?, offset: offset.parse().ok()? };
            (place.partition >= 0 && place.offset >= 0).then_some(place)
        };
        parsed().ok_or("write TOPIC:PARTITION:OFFSET, such as orders:0:17")
    }
}

impl fmt::Display for RecordLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.topic, self.partition, self.offset)
    }
}
