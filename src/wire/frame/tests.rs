use super::{FrameError, FrameKind, FrameLimits, classify, length};
use crate::Api;

#[test]
fn a_length_is_checked_before_anything_is_allocated() {
    let limits = FrameLimits::default();
    let too_long = |length, limit| Err(FrameError::TooLong { length, limit });
    let table: [([u8; 4], Result<usize, FrameError>); 14] = [
        (10_i32.to_be_bytes(), Ok(10)),
        ((100_i32 << 20).to_be_bytes(), Ok(100 << 20)),
        ((1_i32 << 30).to_be_bytes(), Ok(1 << 30)),
        (((1_i32 << 30) + 1).to_be_bytes(), too_long((1 << 30) + 1, 100 << 20)),
        (i32::MAX.to_be_bytes(), too_long(2_147_483_647, 100 << 20)),
        ((-1_i32).to_be_bytes(), Err(FrameError::Negative(-1))),
        (i32::MIN.to_be_bytes(), Err(FrameError::Negative(i32::MIN))),
        ([0; 4], Err(FrameError::TooShort(0))),
        (9_i32.to_be_bytes(), Err(FrameError::TooShort(9))),
        (*b"GET ", Err(FrameError::Http)),
        (*b"PRI ", Err(FrameError::Http)),
        ([0x16, 3, 1, 2], Err(FrameError::Tls)),
        (*b"PROX", Err(FrameError::Proxy)),
        (*b"\r\n\r\n", Err(FrameError::Proxy)),
    ];
    for (first, expected) in table {
        assert_eq!(length(first, &limits), expected, "{first:?}: V-101");
    }
}

#[test]
fn unsupported_requests_are_recognized_by_their_first_bytes() {
    let limits = FrameLimits::default();
    let check = |key: i16, version: i16, length: usize, expected: Result<FrameKind, FrameError>, rule: &str| {
        let ([a, b], [c, d]) = (key.to_be_bytes(), version.to_be_bytes());
        assert_eq!(classify([a, b, c, d], length, &limits), expected, "{key} {version} {length}: {rule}");
    };
    let unsupported = |api, version| Err(FrameError::UnsupportedVersion { api, version });
    check(0, 9, 50 << 20, Ok(FrameKind::Request(Api::Produce, 9)), "V-101");
    check(0, 9, (100 << 20) + 1, Ok(FrameKind::LongProduce(9)), "refused with a code, not by closing");
    check(0, 2, 100, unsupported(Api::Produce, 2), "V-104, T-001");
    check(0, 14, 100, unsupported(Api::Produce, 14), "V-104");
    check(1, -1, 100, unsupported(Api::Fetch, -1), "V-104");
    check(3, 9, (16 << 20) + 1, Err(FrameError::TooLong { length: (16 << 20) + 1, limit: 16 << 20 }), "R");
    check(18, 3, 100, Ok(FrameKind::Request(Api::ApiVersions, 3)), "V-120");
    check(18, 127, 100, Ok(FrameKind::UnknownApiVersions), "V-120, C-108");
    check(18, -1, 100, Ok(FrameKind::UnknownApiVersions), "V-120");
    check(9999, 0, 100, Err(FrameError::UnknownApi(9999)), "V-104, C-112");
    check(-1, 0, 100, Err(FrameError::UnknownApi(-1)), "V-104");
    check(7, 0, 100, Err(FrameError::UnknownApi(7)), "V-104");
}
