//! What a broker tells the others about itself.

pub mod differences;
pub mod settings;

use std::sync::Arc;

use oncelog_engine::fields::{RowReader, RowWriter};

use crate::ClusterSetup;
use crate::journal::format::decode_list;
use crate::members::settings::PublishedSettings;
use crate::services::backend::{BrokerRoster, RosterRow, SharedJournal, Unavailable};
use crate::state::notes::PossibleLoss;

const VERSION: u8 = 1;
/// Stands for the version in the row of a broker that is only registered.
const STOPPED: u8 = 0;
/// The major and minor version of the release before this one. No older member may run beside this release.
const PREVIOUS_RELEASE: (u32, u32) = (0, 7);

/// A member's row. Later releases may add fields at the end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerDescription {
    pub node: i32,
    pub writer: i64,
    /// A leader that has died still says so until its row expires.
    pub leads: bool,
    /// The number of the newest frame that it knows to be confirmed. A follower has applied it.
    pub position: i64,
    /// The highest format that it can read.
    pub format: u8,
    pub release: String,
    /// `None` for a command, and for a member that is [too old](Self::is_too_old).
    pub contact: Option<BrokerContact>,
    pub condition: BrokerCondition,
}

/// How a member is reached. It stays the same for the life of a process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerContact {
    pub rack: Option<String>,
    /// The advertised address of each listener, by its name.
    pub listeners: Vec<(String, BrokerAddress)>,
    pub tunnel: BrokerAddress,
    /// The SHA-256 of the certificate that it presents in tunnels.
    pub certificate: [u8; 32],
    /// It logs no client in once it has not been up to date for this long.
    pub lease_ms: i64,
    /// `None` for a member that is [too old](BrokerDescription::is_too_old).
    pub settings: Option<Arc<PublishedSettings>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct BrokerAddress {
    pub host: String,
    pub port: u16,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub struct BrokerCondition {
    pub standing: CacheWarmth,
    /// Whether a follower has not reached the leader yet, or not for long. Clients are not sent to it then.
    pub is_isolated: bool,
    /// How long a follower has last taken to reach the journal's end.
    pub lag_ms: i64,
    /// `None` for a leader.
    pub served: Option<ServedReads>,
    pub eligibility: LeadEligibility,
    /// Whether a leader is appending a frame so large that the journal may be silent for longer than a lease.
    pub is_sending: bool,
    pub bucket: BucketAccess,
    /// How long a follower's shortest calls of the database have lately taken.
    pub round_trip_us: Option<i64>,
    /// The node id to which a leader is about to hand over.
    pub successor: Option<i32>,
    /// A command reads it here, because the bucket has it only after the next checkpoint.
    pub possible_loss: Option<PossibleLoss>,
    /// Whether a leader does not serve yet.
    pub is_recovering: bool,
    /// The journal's end when a follower had caught up for the first time. It orders the starts without comparing clocks.
    pub joined_at: i64,
}

/// Whether a member can write to the bucket. A follower tries that only while the leader cannot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BucketAccess {
    #[default]
    Untried,
    Works,
    Fails,
}

impl BucketAccess {
    const ALL: [Self; 3] = [Self::Untried, Self::Works, Self::Fails];
}

/// Whether a follower's settings let it lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LeadEligibility {
    #[default]
    Eligible,
    LaxAcls,
    SharedAddress,
    /// It leads only if no other can, and then skips what it cannot store.
    Declarations,
    /// A member of a release before the previous one is running.
    OldMember,
    KeepsLess,
}

impl LeadEligibility {
    const ALL: [Self; 6] =
        [Self::Eligible, Self::LaxAcls, Self::SharedAddress, Self::Declarations, Self::OldMember, Self::KeepsLess];

    /// Whether it neither serves clients nor claims the lead.
    pub fn is_refused(self) -> bool {
        matches!(self, Self::LaxAcls | Self::SharedAddress | Self::OldMember | Self::KeepsLess)
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Eligible => "it can lead",
            Self::LaxAcls => "it enforces ACLs less strictly than the cluster",
            Self::SharedAddress => "another member advertises its address",
            Self::Declarations => "its declared users or ACLs exceed its limits",
            Self::OldMember => "another member runs a release that is too old",
            Self::KeepsLess => "it lacks a setting by which the cluster keeps data",
        }
    }
}

/// What a follower does for consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ServedReads {
    /// The logs that it follows, because a consumer has read them lately.
    pub partitions: u32,
    /// The size of the records that it has sent since it started.
    pub bytes: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum CacheWarmth {
    /// It serves no clients, because it is starting or behind.
    #[default]
    Joining,
    /// It serves clients, but a take-over would have to download from the bucket.
    Cold,
    Warm,
}

impl CacheWarmth {
    const ALL: [Self; 3] = [Self::Joining, Self::Cold, Self::Warm];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Joining => "joining",
            Self::Cold => "cold",
            Self::Warm => "warm",
        }
    }
}

impl BrokerCondition {
    /// One word for an operator.
    pub fn as_str(self) -> &'static str {
        if self.eligibility.is_refused() {
            "refused"
        } else if self.is_isolated && self.standing > CacheWarmth::Joining {
            "isolated"
        } else {
            self.standing.as_str()
        }
    }
}

impl std::fmt::Display for BrokerAddress {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(out, "[{host}]:{port}") } else { write!(out, "{host}:{port}") }
    }
}

impl BrokerAddress {
    fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
    }

    fn encode(&self, out: &mut RowWriter) {
        out.text(&self.host).raw(&self.port.to_be_bytes());
    }

    fn decode(from: &mut RowReader<'_>) -> Option<Self> {
        Some(Self { host: from.text()?.to_owned(), port: u16::from_be_bytes(from.array()?) })
    }
}

impl BrokerContact {
    pub fn listener(&self, name: &str) -> Option<&BrokerAddress> {
        self.listeners.iter().find(|(own, _)| own == name).map(|(_, address)| address)
    }

    /// Returns a listener's name and address that `other` advertises too. A loopback address does not count if clients have
    /// another listener, because every container has `localhost:9092` by default.
    pub fn clash_with(&self, other: &Self) -> Option<&(String, BrokerAddress)> {
        let is_shared = |(_, own): &&(String, BrokerAddress)| other.listeners.iter().any(|(_, address)| address == own);
        let has_own = !self.listeners.iter().all(|listener| is_shared(&listener));
        self.listeners.iter().filter(is_shared).find(|(_, address)| !(has_own && address.is_loopback()))
    }

    fn encode(&self, out: &mut RowWriter) {
        self.tunnel.encode(out.optional_text(self.rack.as_deref()).raw(&self.certificate).i64(self.lease_ms));
        out.count(self.listeners.len());
        self.listeners.iter().for_each(|(name, address)| address.encode(out.text(name)));
    }

    fn decode(from: &mut RowReader<'_>) -> Option<Self> {
        let rack = from.optional_text()?.map(str::to_owned);
        let certificate = from.array()?;
        let lease_ms = from.i64()?;
        let tunnel = BrokerAddress::decode(from)?;
        let listeners = decode_list(from, |from| Some((from.text()?.to_owned(), BrokerAddress::decode(from)?)))?;
        Some(Self { rack, listeners, tunnel, certificate, lease_ms, settings: None })
    }
}

impl BrokerDescription {
    /// Returns `None` if a newer release has written it in another way.
    pub fn of(member: &RosterRow) -> Option<Self> {
        let from = &mut RowReader::versioned(&member.body, VERSION)?;
        let leads = from.u8()? != 0;
        let position = from.i64()?;
        let format = from.u8()?;
        let release = from.text()?.to_owned();
        let (contact, condition) = match from.is_empty() {
            true => (None, BrokerCondition::default()),
            false => {
                let standing = *CacheWarmth::ALL.get(usize::from(from.u8()?))?;
                let is_isolated = from.u8()? != 0;
                let lag_ms = from.i64()?;
                let contact = BrokerContact::decode(from)?;
                let served = from.array().zip(from.array()).map(|(partitions, bytes)| ServedReads {
                    partitions: u32::from_be_bytes(partitions),
                    bytes: u64::from_be_bytes(bytes),
                });
                let settings = PublishedSettings::decode(from).map(Arc::new);
                let eligibility =
                    from.u8().and_then(|at| LeadEligibility::ALL.get(usize::from(at)).copied()).unwrap_or_default();
                let is_sending = from.u8().is_some_and(|byte| byte != 0);
                let bucket =
                    from.u8().and_then(|at| BucketAccess::ALL.get(usize::from(at)).copied()).unwrap_or_default();
                let served = served.filter(|_| !leads);
                let round_trip_us = from.i64().filter(|us| *us >= 0);
                let successor = from.i32().filter(|node| *node >= 0);
                let possible_loss = from
                    .i64()
                    .zip(from.i64())
                    .map(|(since_wall_ms, found_wall_ms)| PossibleLoss { since_wall_ms, found_wall_ms });
                let condition = BrokerCondition {
                    standing,
                    is_isolated,
                    lag_ms,
                    served,
                    eligibility,
                    is_sending,
                    bucket,
                    round_trip_us,
                    successor,
                    possible_loss: possible_loss.filter(|loss| loss.found_wall_ms >= 0),
                    is_recovering: from.u8().is_some_and(|byte| byte != 0),
                    joined_at: from.i64().unwrap_or(0),
                };
                (Some(BrokerContact { settings, ..contact }), condition)
            }
        };
        Some(Self { node: member.node, writer: member.writer, leads, position, format, release, contact, condition })
    }

    /// Describes all members. Of those that claim to lead, only the one that has come furthest does.
    pub fn all(roster: &BrokerRoster) -> Vec<Self> {
        let mut all: Vec<Self> = roster.members.iter().filter_map(Self::of).collect();
        let newest = all.iter().filter(|member| member.leads).map(|member| member.position).max();
        for deposed in all.iter_mut().filter(|member| member.leads && Some(member.position) != newest) {
            deposed.leads = false;
            deposed.condition = BrokerCondition::default();
        }
        all
    }

    pub fn settings(&self) -> Option<&PublishedSettings> {
        self.contact.as_ref()?.settings.as_deref()
    }

    /// Whether its release is older than the one before this release.
    pub fn is_too_old(&self) -> bool {
        let mut numbers = self.release.split('.').map_while(|number| number.parse().ok());
        numbers.next().zip(numbers.next()).is_some_and(|release| release < PREVIOUS_RELEASE)
    }

    /// Whether clients can use it.
    pub fn serves(&self) -> bool {
        self.leads || self.condition.standing > CacheWarmth::Joining && !self.condition.is_isolated
    }

    /// One word for an operator.
    pub fn role(&self) -> &'static str {
        if self.leads { "leader" } else { "follower" }
    }
}

pub(crate) fn announce(
    journal: &mut dyn SharedJournal,
    setup: &ClusterSetup,
    leads: bool,
    position: i64,
    condition: BrokerCondition,
) -> Result<BrokerRoster, Unavailable> {
    let mut body = RowWriter::versioned(VERSION);
    body.u8(leads.into()).i64(position).u8(setup.format).text(env!("CARGO_PKG_VERSION"));
    if let Some(contact) = &setup.contact {
        contact.encode(body.u8(condition.standing as u8).u8(condition.is_isolated.into()).i64(condition.lag_ms));
        let ServedReads { partitions, bytes } = condition.served.unwrap_or_default();
        body.raw(&partitions.to_be_bytes()).raw(&bytes.to_be_bytes());
        if let Some(settings) = &contact.settings {
            settings.encode(&mut body);
            body.u8(condition.eligibility as u8).u8(condition.is_sending.into()).u8(condition.bucket as u8);
            body.i64(condition.round_trip_us.unwrap_or(-1)).i32(condition.successor.unwrap_or(-1));
            let loss = condition.possible_loss.unwrap_or(PossibleLoss { since_wall_ms: -1, found_wall_ms: -1 });
            body.i64(loss.since_wall_ms).i64(loss.found_wall_ms).u8(condition.is_recovering.into());
            body.i64(condition.joined_at);
        }
    }
    journal.announce(Some(&RosterRow { node: setup.node, writer: setup.writer, body: body.finish().into() }), leads)
}

pub(crate) fn stopped_row(wall_ms: i64) -> Vec<u8> {
    RowWriter::versioned(STOPPED).i64(wall_ms).finish()
}

/// Returns the time in a row of a broker that is only registered, by the clock of the leader that has written it.
pub fn stopped_since(row: &RosterRow) -> Option<i64> {
    RowReader::versioned(&row.body, STOPPED)?.i64()
}
