//! `oncelog txn history --inputs` and `--results`: the records of past transactions, as JSON that `oncelog produce` takes.

use std::io::{self, BufWriter, StdoutLock, Write};
use std::ops::ControlFlow;

use oncelog_client::history::{HistorySelection, WantedOffsets};
use oncelog_engine::batch::contents::StoredRecord;
use oncelog_engine::history::{HistoryEntry, RecordedOutcome};
use oncelog_lineage::touched::{self, InputsOrResults, RecordTaker};
use oncelog_payload::ShownRecord;
use oncelog_payload::json_line::{self, RecordTxn, RecordTxnState};

use crate::audit::ask;
use crate::broker::BrokerArgs;
use crate::table::warn;

const SHOWN_DOUBTS: u64 = 10;

struct Printer {
    out: BufWriter<StdoutLock<'static>>,
    line: Vec<u8>,
    written: io::Result<()>,
    records: u64,
    doubts: u64,
}

impl Printer {
    fn write(&mut self, entry: &HistoryEntry, range: &WantedOffsets<'_>, record: &StoredRecord<'_>) -> io::Result<()> {
        // `oncelog produce` must not take an aborted record for a committed one.
        let aborted = range.writer.filter(|_| entry.outcome == RecordedOutcome::Aborted).map(|producer| RecordTxn {
            producer_id: producer.id,
            first_offset: Some(range.offsets.start),
            marker_offset: None,
            state: RecordTxnState::Aborted,
        });
        self.line.clear();
        let shown = ShownRecord { record, key: None, value: None };
        json_line::write(range.topic, range.partition, &shown, aborted.as_ref(), &mut self.line)?;
        self.line.push(b'\n');
        self.records += 1;
        self.out.write_all(&self.line)
    }
}

impl RecordTaker for Printer {
    fn take(&mut self, entry: &HistoryEntry, range: &WantedOffsets<'_>, record: &StoredRecord<'_>) -> ControlFlow<()> {
        self.written = self.write(entry, range, record);
        if self.written.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn doubt(&mut self, sentence: &str) {
        self.doubts += 1;
        if self.doubts <= SHOWN_DOUBTS {
            warn(sentence);
        }
    }
}

/// Fails after the last record if the output is not exactly what was selected, because it may be sent again.
pub(super) fn print(broker: &BrokerArgs, selection: &HistorySelection, touched: InputsOrResults) -> Result<(), String> {
    let out = BufWriter::new(io::stdout().lock());
    let mut printer = Printer { out, line: Vec::new(), written: Ok(()), records: 0, doubts: 0 };
    ask(broker, None, "searching", async |reader, caller| {
        touched::records(reader, selection, touched, &mut printer, caller).await
    })?;
    match printer.written.and_then(|()| printer.out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        Err(error) => Err(format!("cannot write to standard output: {error}")),
        Ok(()) if printer.doubts > 0 => {
            Err("the output may not be exactly the selected records, for the reasons above".to_owned())
        }
        Ok(()) => {
            if printer.records == 0 {
                warn("the selected transactions have no such record");
            }
            Ok(())
        }
    }
}
