//! Whether a follower's settings let it serve clients and lead.

use oncelog_cluster::JournalFollower;
use oncelog_cluster::members::differences::old_member;
use oncelog_config::{Config, RetentionSettings};
use oncelog_engine::SortedSet;
use oncelog_engine::access::{AccessRules, Acl};

use super::{
    AclStrictness, BrokerContact, BrokerDescription, CacheWarmth, KnownMembers, LeadEligibility, PublishedSettings,
};
use crate::policy::withdrawn;

/// Why a follower is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ineligible {
    pub(super) eligibility: LeadEligibility,
    /// One sentence for the operator, with the remedy.
    pub(super) why: String,
}

pub(super) fn assess(
    config: &Config,
    follower: &JournalFollower,
    view: &KnownMembers,
    access: Option<&AccessRules>,
    last_leader: Option<&PublishedSettings>,
) -> Option<Ineligible> {
    // Only a broker that is still joining refuses to work with an old member. Otherwise starting one old broker would
    // stop the brokers that already serve clients.
    if let Some(why) = old_member(&view.members).filter(|_| !view.is_open) {
        return Some(Ineligible { eligibility: LeadEligibility::OldMember, why });
    }
    let contact = follower.replicated_state().contact()?;
    let lax =
        lax_acls(contact.settings.as_ref()?.strictness, follower.strictness()).filter(|_| !config.cluster.relax_acls);
    let in_force = access.and_then(AccessRules::lifetimes).or(last_leader.map(|settings| &settings.values));
    lax.or_else(|| keeps_less(config, in_force?))
        .or_else(|| shared_address(follower.replicated_state().node_id(), contact, view))
        .or_else(|| declarations(config, access?))
}

fn keeps_less(config: &Config, in_force: &RetentionSettings) -> Option<Ineligible> {
    let why = format!("this broker neither serves nor leads, because {}", config.check_lifetimes(in_force).err()?);
    Some(Ineligible { eligibility: LeadEligibility::KeepsLess, why })
}

fn declarations(config: &Config, access: &AccessRules) -> Option<Ineligible> {
    let users: SortedSet<&str> = config.users.iter().map(|user| user.name.as_str()).collect();
    let acls: SortedSet<&Acl> = config.acls.iter().map(|acl| &acl.0).collect();
    let new_users = users.iter().filter(|user| access.credentials(user).next().is_none()).count();
    let new_acls = acls.iter().filter(|acl| !access.contains(acl)).count();
    if new_users == 0 && new_acls == 0 {
        return None;
    }
    let (old_users, old_acls) = withdrawn(access, config);
    let kinds = [
        ("users", new_users, access.user_count() - old_users.len(), config.sasl.max_users, "sasl.max_users"),
        ("ACLs", new_acls, access.acl_count() - old_acls.len(), config.acl.max_acls, "acl.max_acls"),
    ];
    kinds.into_iter().find_map(|(kind, new, kept, most, key)| {
        let total = kept + new;
        let why = || {
            format!(
                "this broker could not store its declared {kind} at a failover, because there would be {total}, and \
                 {key} is {most}: raise it, or delete some"
            )
        };
        (new > 0 && total > most).then(|| Ineligible { eligibility: LeadEligibility::Declarations, why: why() })
    })
}

fn lax_acls(own: AclStrictness, cluster: AclStrictness) -> Option<Ineligible> {
    let why = || {
        format!(
            "this broker has {}, and the cluster enforces ACLs more strictly, so it neither serves nor leads: give it the acl. \
             settings of the others, or set cluster.relax_acls = true if the cluster is to become less strict",
            own.as_str()
        )
    };
    (own < cluster).then(|| Ineligible { eligibility: LeadEligibility::LaxAcls, why: why() })
}

fn shared_address(node: i32, contact: &BrokerContact, view: &KnownMembers) -> Option<Ineligible> {
    // Of two brokers that advertise the same address, the one that already serves clients keeps the address. If both or
    // neither serve, the lower node id keeps it.
    let goes_first = |other: &&BrokerDescription| match (other.condition.standing > CacheWarmth::Joining, view.is_open)
    {
        _ if other.leads => true,
        (true, false) => true,
        (false, true) => false,
        (true, true) | (false, false) => other.node < node && !other.condition.eligibility.is_refused(),
    };
    view.members.iter().filter(|other| other.node != node).filter(goes_first).find_map(|other| {
        let (name, address) = contact.clash_with(other.contact.as_ref()?)?;
        let why = format!(
            "node {} advertises {address} too, so this broker neither serves nor leads: give it its own listeners.{name}.advertised",
            other.node
        );
        Some(Ineligible { eligibility: LeadEligibility::SharedAddress, why })
    })
}
