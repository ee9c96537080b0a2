use super::*;

/// Each row holds the unverified bytes of every partition, and the threshold when `recovery_point_bytes` is 6400.
#[test]
fn a_recovery_point_is_due_sooner_when_the_total_is_high() {
    let table: &[(&[u64], u64)] = &[
        (&[], 6_400),
        (&[6_399; 16], 6_400),
        (&[6_400; 16], 6_400),
        (&[6_400; 20], 5_120),
        (&[1_024; 100], 1_024),
        (&[6_400, 0, 0, 0], 6_400),
        (&[100; 4_000], 100),
    ];
    for (unverified, due) in table {
        let all = Arc::new(UnverifiedTotal::default());
        let mut each: Vec<UnverifiedBytes> = unverified.iter().map(|_| UnverifiedBytes::none(&all)).collect();
        for (partition, bytes) in each.iter_mut().zip(*unverified) {
            partition.set(bytes + 7);
            partition.set(*bytes);
        }
        assert_eq!(all.bytes(), unverified.iter().sum::<u64>());
        assert_eq!(all.threshold(6_400), *due, "{} of them", unverified.len());
        drop(each);
        assert_eq!((all.bytes(), all.holders.load(Ordering::Relaxed)), (0, 0));
    }
}
