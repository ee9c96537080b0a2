//! Formats byte counts. Scripts read what the commands print, so each command keeps its form.

/// Formats a size like `ls -h`, so that `sort -h` can sort it: `1.2G`.
pub fn short(bytes: Option<i64>) -> String {
    let Some(bytes) = bytes else { return "-".to_owned() };
    let units = [(1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")];
    u64::try_from(bytes).ok().and_then(|bytes| in_tenths(bytes, units)).unwrap_or_else(|| bytes.to_string())
}

/// Formats a size in the largest unit that it reaches: `3.2 GB`.
pub fn decimal(bytes: u64) -> String {
    let units = [(1_000_000_000_000, " TB"), (1_000_000_000, " GB"), (1_000_000, " MB"), (1_000, " kB")];
    in_tenths(bytes, units).unwrap_or_else(|| format!("{bytes} bytes"))
}

/// Formats a size as a whole number: `4210 MB`.
pub fn whole(bytes: u64) -> String {
    match bytes {
        0..1_000 => format!("{bytes} bytes"),
        1_000..1_000_000 => format!("{} kB", bytes / 1_000),
        1_000_000..10_000_000_000 => format!("{} MB", bytes / 1_000_000),
        10_000_000_000.. => format!("{} GB", bytes / 1_000_000_000),
    }
}

fn in_tenths(bytes: u64, units: [(u64, &str); 4]) -> Option<String> {
    let (unit, name) = units.into_iter().find(|(unit, _)| bytes >= *unit)?;
    let tenths = bytes / (unit / 10);
    Some(format!("{}.{}{name}", tenths / 10, tenths % 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_short() {
        let cases = [(None, "-"), (Some(0), "0"), (Some(1023), "1023"), (Some(1536), "1.5K"), (Some(5 << 30), "5.0G")];
        for (bytes, text) in cases {
            assert_eq!(short(bytes), text);
        }
    }

    #[test]
    fn sizes_in_sentences_are_decimal() {
        let sizes = [0, 999, 1_000, 3_290_000_000];
        assert_eq!(sizes.map(decimal), ["0 bytes", "999 bytes", "1.0 kB", "3.2 GB"]);
        assert_eq!(sizes.map(whole), ["0 bytes", "999 bytes", "1 kB", "3290 MB"]);
    }
}
