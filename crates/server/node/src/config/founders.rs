//! Whether a configuration would let its node found a second cluster after the loss of its disk.
//!
//! An empty node bootstraps a cluster once all the members in its file have started empty, unless another
//! member contacts it. In a cluster that has grown from one or two nodes, an ordinary failure could bring that
//! about. So these nodes must list later members too, which `commit`, `config check` and each start enforce.

use cartwheel_core::membership::{FOUNDERS_MIN, base_name};
use serde::{Deserialize, Serialize};

use super::ConfigFile;

/// The names with which a node would bootstrap a cluster. Empty if it only ever joins one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Founders(Vec<String>);

#[derive(Debug, thiserror::Error)]
#[error(
    "the configuration of {node} lists only {listed}, so after losing its disk it could start a second cluster \
     without {missing}; list the cluster's members under [[member]] in that file"
)]
pub struct TooFewFounders {
    node: String,
    listed: String,
    missing: String,
}

impl Founders {
    pub fn of(file: &ConfigFile) -> Self {
        let is_listed = |name: &String| base_name(name) == base_name(&file.node);
        let names = Vec::from_iter(file.members.iter().map(|member| member.name.clone()));
        Self(if names.iter().any(is_listed) {
            names
        } else {
            Vec::new()
        })
    }

    /// Checks that `node`, whose list this is, can safely be part of a cluster of `members`.
    pub fn check(&self, node: &str, members: &[String]) -> Result<(), TooFewFounders> {
        let is_missing = |member: &&str| !self.0.iter().any(|name| base_name(name) == base_name(member));
        let mut missing = Vec::from_iter(members.iter().map(String::as_str).filter(is_missing));
        if self.0.is_empty() || self.0.len() >= FOUNDERS_MIN || missing.is_empty() {
            return Ok(());
        }

        missing.sort_unstable();
        Err(TooFewFounders {
            node: base_name(node).to_owned(),
            listed: self.0.join(" and "),
            missing: missing.join(", "),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_one_or_two_must_have_all_members() {
        let names = |text: &str| Vec::from_iter(text.split_whitespace().map(String::from));
        let is_safe = |listed, members| Founders(names(listed)).check("n1", &names(members)).is_ok();

        assert!(is_safe("n1", "n1"));
        assert!(is_safe("n1 n2", "n1~2 n2"));
        assert!(is_safe("n1 n2 n3", "n1 n2 n3 n4"));
        assert!(is_safe("", "n1 n2"));
        assert!(!is_safe("n1", "n1 n2"));
        assert!(!is_safe("n1 n2", "n1 n2 n3"));
    }
}
