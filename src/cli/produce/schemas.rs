//! Encodes keys and values with the schemas of a registry, and finds the edits of an export's decoded values.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use oncelog_client::UnencodedRecord;
use oncelog_engine::SortedMap;
use oncelog_payload::json_record::DecodedValue;
use oncelog_payload::{RecordPart, RegistryClient, SchemaEncoder, unframe};

use crate::broker::block_on;
use crate::consume::output::{Registered, SCHEMA_CACHE_BYTES};
use crate::table::warn;

/// How many schemas of stored values are kept.
const KEPT_SCHEMAS: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub(super) struct SchemaArgs {
    /// Read each value as JSON, and encode it with the latest schema of this subject; SUBJECT#Name selects a Protobuf message
    #[arg(long, value_name = "SUBJECT", value_parser = NonEmptyStringValueParser::new())]
    value_subject: Option<String>,
    /// The same for each key
    #[arg(long, value_name = "SUBJECT", value_parser = NonEmptyStringValueParser::new())]
    key_subject: Option<String>,
    /// The registry of those subjects, and of edited `decoded` fields (default: console.schema_registry)
    #[arg(long, value_name = "URL")]
    pub(super) schema_registry: Option<String>,
}

pub(super) struct Schemas {
    registry: Registered,
    /// Those of the key and of the value.
    of_subjects: [Option<SchemaEncoder>; 2],
    /// The topic that is written.
    target: String,
    /// The topic from which the current record was read, and the schemas of that topic.
    source: String,
    of_ids: SortedMap<(i32, RecordPart), SchemaEncoder>,
    /// What standard error has been told.
    told: Vec<&'static str>,
}

impl Schemas {
    /// Loads the subjects, so that a wrong one fails before anything is created or written.
    pub(super) fn load(args: &SchemaArgs, topic: &str, registry: Registered) -> Result<Self, String> {
        let of_subject = |subject: &Option<String>| {
            subject
                .as_deref()
                .map(|it| ask(&registry, async |registry| registry.encoder_of_subject(it).await))
                .transpose()
        };
        let of_subjects = [of_subject(&args.key_subject)?, of_subject(&args.value_subject)?];
        Ok(Self {
            registry,
            of_subjects,
            target: topic.to_owned(),
            source: String::new(),
            of_ids: SortedMap::new(),
            told: Vec::new(),
        })
    }

    /// `source` is the topic from which the record was read, if the input names it.
    pub(super) fn encode(
        &mut self,
        record: &mut UnencodedRecord,
        source: Option<&str>,
        decoded: [Option<DecodedValue>; 2],
    ) -> Result<(), String> {
        let source = source.unwrap_or(&self.target);
        if self.source != source {
            self.source = source.to_owned();
            self.of_ids.clear();
        }
        let fields = [(RecordPart::Key, &mut record.key), (RecordPart::Value, &mut record.value)];
        for ((part, bytes), decoded) in fields.into_iter().zip(decoded) {
            let wrong = |why| format!("the {} cannot be encoded: {why}", part.name());
            if bytes.is_some() && self.of_subject(part).is_some() {
                part.check_headers(record.headers.iter().map(|(name, _)| name.as_slice())).map_err(wrong)?;
            }
            self.encode_field(part, bytes, decoded.as_ref()).map_err(wrong)?;
        }
        Ok(())
    }

    fn of_subject(&self, part: RecordPart) -> Option<&SchemaEncoder> {
        let [key, value] = &self.of_subjects;
        if part == RecordPart::Key { key.as_ref() } else { value.as_ref() }
    }

    fn encode_field(
        &mut self,
        part: RecordPart,
        bytes: &mut Option<Vec<u8>>,
        decoded: Option<&DecodedValue>,
    ) -> Result<(), String> {
        let has_subject = self.of_subject(part).is_some();
        let mut json = None;
        match decoded.map(|decoded| (decoded, decoded.is_edited)) {
            None | Some((_, Some(false))) => {}
            Some((decoded, Some(true))) if has_subject => json = Some(decoded.json.clone()),
            Some((decoded, Some(true))) => {
                *bytes = Some(self.encoder(decoded.schema_id, part)?.apply_edit(bytes.as_deref(), &decoded.json)?);
                self.tell(
                    "the input has an edited `decoded`, which is encoded and written instead of the stored bytes",
                );
            }
            Some((decoded, None)) if matches!(self.registry, Registered::At(_)) => {
                if Some(self.encoder(decoded.schema_id, part)?.apply_edit(bytes.as_deref(), &decoded.json)?) != *bytes {
                    return Err(
                        "its bytes and its `decoded` differ, and no checksum tells which is edited: export it again"
                            .to_owned(),
                    );
                }
            }
            Some((_, None)) => self.tell(
                "the input has `decoded` without a checksum, so only --schema-registry URL can find edits in it; the \
                 stored bytes are written",
            ),
        }
        let Some(stored) = bytes.as_deref().filter(|_| has_subject) else { return Ok(()) };
        if let Some((id, _)) = unframe(stored).filter(|_| json.is_none()) {
            json = Some(self.encoder(id, part)?.decode(stored)?);
        }
        let text = json.as_ref().map_or(stored, String::as_bytes);
        *bytes = self.of_subject(part).map(|encoder| encoder.encode(text)).transpose()?;
        Ok(())
    }

    fn encoder(&mut self, id: i32, part: RecordPart) -> Result<&SchemaEncoder, String> {
        if !self.of_ids.contains_key(&(id, part)) {
            let encoder = ask(&self.registry, async |registry| registry.encoder_of_id(id, &self.source, part).await);
            if self.of_ids.len() >= KEPT_SCHEMAS {
                self.of_ids.clear();
            }
            self.of_ids.insert((id, part), encoder.map_err(|why| format!("it needs the schema {id}, but {why}"))?);
        }
        self.of_ids.get(&(id, part)).ok_or_else(|| format!("the schema {id} is not loaded"))
    }

    fn tell(&mut self, note: &'static str) {
        if !self.told.contains(&note) {
            self.told.push(note);
            warn(note);
        }
    }
}

/// Runs a lookup on a runtime of its own, because the thread that reads the input has none.
fn ask(
    registry: &Registered,
    look_up: impl AsyncFnOnce(&RegistryClient) -> Result<SchemaEncoder, String>,
) -> Result<SchemaEncoder, String> {
    match registry {
        Registered::At(settings) => {
            block_on(async { look_up(&RegistryClient::new(settings, SCHEMA_CACHE_BYTES)?).await })?
        }
        Registered::Unknown(error) => Err(error.to_string()),
        Registered::Absent | Registered::Unwanted => {
            Err("no schema registry is set: pass --schema-registry URL".to_owned())
        }
    }
}
