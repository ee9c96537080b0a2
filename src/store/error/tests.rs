use super::*;

#[test]
fn errors_are_classified_by_cause_and_operation() {
    let sorted = |error: &StoreError| match error {
        StoreError::Full(_) => 'F',
        StoreError::Busy(_) => 'O',
        StoreError::Damaged(_) => 'D',
        StoreError::Broken(_) => 'B',
        StoreError::Deposed(_) | StoreError::NewerFormat(_) => panic!("{error}"),
    };
    // Each row has the expected kind of error for a write, a read and a flush.
    let table = [
        (Errno::NOSPC, "FDB"),
        (Errno::DQUOT, "FDB"),
        (Errno::IO, "BDB"),
        (Errno::ROFS, "BDB"),
        (Errno::MFILE, "OOB"),
        (Errno::NFILE, "OOB"),
        (Errno::NOMEM, "OOB"),
    ];
    for (errno, want) in table {
        let error = io::Error::from(errno);
        let found: String = [StoreError::from_write, StoreError::from_read, StoreError::from_sync]
            .iter()
            .map(|sort| sorted(&sort("a", &error)))
            .collect();
        assert_eq!(found, want, "{errno:?}");
    }
}
