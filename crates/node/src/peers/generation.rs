//! Lets a name that has left the cluster join again.
//!
//! The id of a member follows from its name, and an id that has gone never returns. So a node that finds its name gone, and has no
//! data, takes the name of its next *generation*: `n4` becomes `n4~2`. To the protocol, that is a new node. The data directory keeps
//! the name, while the configuration, the certificate and operators go on saying `n4`.

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_store::Store;

use crate::config::Settings;

pub(crate) fn base_name(name: &str) -> &str {
    let is_generation = |(_, number): &(&str, &str)| number.parse::<u32>().is_ok_and(|number| number > 1);
    name.rsplit_once('~').filter(is_generation).map_or(name, |(base, _)| base)
}

fn generations(base: &str) -> impl Iterator<Item = String> {
    [base.to_owned()].into_iter().chain((2..).map(move |number: u32| format!("{base}~{number}")))
}

/// Returns the first generation of `name` that has not gone.
pub(crate) fn next_name(cluster: &Cluster, name: &str) -> String {
    generations(base_name(name))
        .find(|name| !cluster.is_gone(NodeId::from_name(name)))
        .expect("the members are finite")
}

/// Returns the member that an operator means by `name`: its latest generation.
pub(crate) fn member_id(cluster: &Cluster, name: &str) -> NodeId {
    let next = NodeId::from_name(&next_name(cluster, name));
    if name == base_name(name) && cluster.members.contains_key(&next) {
        next
    } else {
        NodeId::from_name(name)
    }
}

impl Settings {
    /// Gives the node the name of another generation.
    pub fn rename(&mut self, name: &str) {
        (self.file.node, self.core.node, self.core.contact.name) =
            (name.into(), NodeId::from_name(name), name.into());
    }

    /// Returns these settings with the generation that the data directory names. If that cannot be read, its opening says why.
    pub(crate) fn of_data(mut self) -> Self {
        if let Ok(Some(owner)) = Store::owner(&self.file.data)
            && base_name(&owner.node) == base_name(&self.file.node)
        {
            self.rename(&owner.node);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::membership::MemberStatus;
    use cartwheel_core::ring::Ring;

    use super::*;

    #[test]
    fn a_name_means_its_latest_generation() {
        let [first, second] = ["n4", "n4~2"].map(NodeId::from_name);
        let mut cluster = Cluster::founded(&[first], Ring::new(&[first], 8, 1).unwrap(), 1, &[].into());
        assert_eq!((next_name(&cluster, "n4"), member_id(&cluster, "n4")), ("n4".into(), first));
        cluster.members.update(first, |member| member.status = MemberStatus::Left);
        assert_eq!((next_name(&cluster, "n4"), member_id(&cluster, "n4")), ("n4~2".into(), first));
        cluster.members.update(second, |member| member.status = MemberStatus::Member);
        assert_eq!(member_id(&cluster, "n4"), second);
        assert_eq!(["n4~2", "n4~", "n4~1", "a~b"].map(base_name), ["n4", "n4~", "n4~1", "a~b"]);
    }
}
