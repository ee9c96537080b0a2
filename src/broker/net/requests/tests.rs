use super::{Activity, ClientPresence, FrameReader, READ_AHEAD_BYTES, WIDE_READ_AHEAD_BYTES};

#[tokio::test]
async fn the_read_ahead_buffer_never_outgrows_its_limit() {
    let sent: Vec<u8> = (0..=250).cycle().take(8 * WIDE_READ_AHEAD_BYTES).collect();
    for limit in [READ_AHEAD_BYTES, WIDE_READ_AHEAD_BYTES] {
        let (activity, presence) = (Activity::new(), ClientPresence::default());
        let mut reader = FrameReader::new(sent.as_slice(), &activity, &presence);
        reader.ahead_limit = limit;
        let mut at = 0;
        for taken in [100, limit / 2, limit - 1, limit, 1] {
            assert!(reader.fill().await.is_ok());
            assert_eq!((&reader.ahead[..], reader.ahead.capacity()), (&sent[at..at + limit], limit));
            reader.consume(taken);
            at += taken;
        }
    }
}
