//! A producer of transactions with one record each.

use crate::child::Server;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};

/// The producer and its destination.
pub(crate) struct Producer {
    client: Client,
    id: String,
    owner: Pid,
    part: i32,
    sequence: i32,
}

impl Producer {
    pub(crate) fn new(server: &Server, part: i32) -> Self {
        Self::over(server.connect(), part)
    }

    pub(crate) fn over(mut client: Client, part: i32) -> Self {
        let id = format!("id-{part}");
        let owner = client.owner(&id);
        Self { client, id, owner, part, sequence: 0 }
    }

    /// Opens a transaction and writes one record.
    pub(crate) fn open(&mut self) {
        let codes = self.client.add_partitions(&self.id, self.owner, &[("topic", self.part)]);
        assert_eq!(codes, [0], "AddPartitionsToTxn");
        let batch = Batch::transactional(self.owner, self.sequence, 1);
        let answer = self.client.produce("topic", self.part, Some(&self.id), &batch);
        assert_eq!(answer.code, 0, "Produce");
        self.sequence += 1;
    }

    pub(crate) fn commit(&mut self) {
        self.client.end_txn_surely(&self.id, self.owner, true);
    }
}
