//! Whether a follower's settings let it serve clients and lead.

use super::{Contact, Description, Fitness, Standing, Strictness, View};
use crate::config::Config;
use crate::store::cluster::Follower;

/// Why a follower is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Unfit {
    pub(super) fitness: Fitness,
    /// One sentence for the operator, with the remedy.
    pub(super) why: String,
}

pub(super) fn assess(config: &Config, follower: &Follower, view: &View) -> Option<Unfit> {
    let contact = follower.mirror().contact()?;
    let lax =
        lax_acls(contact.settings.as_ref()?.strictness, follower.strictness()).filter(|_| !config.cluster.relax_acls);
    lax.or_else(|| shared_address(follower.mirror().member().0, contact, view))
}

fn lax_acls(own: Strictness, cluster: Strictness) -> Option<Unfit> {
    let why = || {
        format!(
            "this broker has {}, and the cluster enforces ACLs more strictly, so it neither serves nor leads: give it the acl. \
             settings of the others, or set cluster.relax_acls = true if the cluster is to become less strict",
            own.as_str()
        )
    };
    (own < cluster).then(|| Unfit { fitness: Fitness::LaxAcls, why: why() })
}

fn shared_address(node: i32, contact: &Contact, view: &View) -> Option<Unfit> {
    // The address stays with the broker that has served it first. Between equals, the lower node id decides.
    let goes_first = |other: &&Description| match (other.condition.standing > Standing::Joining, view.is_open) {
        _ if other.leads => true,
        (true, false) => true,
        (false, true) => false,
        (true, true) | (false, false) => other.node < node && !other.condition.fitness.is_refused(),
    };
    view.members.iter().filter(|other| other.node != node).filter(goes_first).find_map(|other| {
        let (name, address) = contact.clash_with(other.contact.as_ref()?)?;
        let why = format!(
            "node {} advertises {address} too, so this broker neither serves nor leads: give it its own listeners.{name}.advertised",
            other.node
        );
        Some(Unfit { fitness: Fitness::SharedAddress, why })
    })
}
