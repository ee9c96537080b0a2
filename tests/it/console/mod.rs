//! Tests the console's port and JSON API. `tests/console` tests its pages in a browser.

mod changes;
pub(crate) mod export;
mod groups;
mod limits;
mod port;
mod records;
mod route_memory;
mod schemas;
mod transactions;

use serde_json::Value;

use crate::broker::TestBroker;
use crate::raw::Client;
use crate::raw::batch::{Batch, Pid};
use crate::raw::http::{Answer, request};

/// The headers that the console's own page sends with a change.
pub(crate) const OWN: [&str; 4] =
    ["Host: localhost:1", "Origin: http://localhost:1", "Content-Type: application/json", "X-Oncelog-Operator: me"];

impl TestBroker {
    pub(crate) fn ask(&self, line: &str, headers: &[&str], body: &str) -> Answer {
        request(self.running().console.unwrap(), line, headers, body)
    }

    #[track_caller]
    pub(crate) fn call(&self, line: &str, body: &str, status: u16) -> Value {
        let answer = self.ask(line, &OWN, body);
        let (got, json) = (answer.status, answer.json());
        assert_eq!(got, status, "{line} {body:.200}: {json}");
        json
    }

    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Value {
        self.call(&format!("GET /v1/{path}"), "", 200)
    }

    /// Follows the cursors and returns every page of topic `t`.
    fn pages(&self, from: &str, query: &str) -> Vec<Value> {
        let page = |from: &str| self.get(&format!("topics/t/records?from={from}&{query}"));
        std::iter::successors(Some(page(from)), |last| last["next"].as_str().map(page)).take(2_000).collect()
    }
}

/// Starts a broker with a topic `t`.
fn with_topic(partitions: i32) -> (TestBroker, Client) {
    let broker = TestBroker::start();
    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", partitions), 0);
    (broker, client)
}

/// Opens a transaction with this many records in `t-0`.
pub(crate) fn open(client: &mut Client, id: &str, records: usize) -> Pid {
    let owner = client.patient_owner(id);
    assert_eq!(client.add_partitions(id, owner, &[("t", 0)]), [0]);
    assert_eq!(client.produce("t", 0, Some(id), &Batch::transactional(owner, 0, records)).code, 0);
    owner
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// Returns the named fields of an object as a list.
pub(crate) fn fields(object: &Value, names: &str) -> Value {
    names.split(' ').map(|name| object[name].clone()).collect()
}

/// Returns the named field of each object in a list.
pub(crate) fn column(objects: &Value, name: &str) -> Value {
    list(objects).iter().map(|object| object[name].clone()).collect()
}
