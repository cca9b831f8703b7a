//! Finds peer addresses with which a cluster cannot form. They are no errors, because a proxy or a tunnel can
//! make them work.

use super::ConfigFile;

impl ConfigFile {
    /// Returns why the members will probably not reach each other, and what to change.
    pub fn why_unreachable(&self) -> Option<String> {
        let listening = self.peer;
        let announced = self.addresses().ok()?.peer;
        let fix = format!("set peer = \"0.0.0.0:{}\"", announced.port());

        if listening.ip().is_loopback() && !announced.is_loopback() {
            return Some(format!(
                "other members connect to {announced}, but this node listens only on {listening}; {fix}"
            ));
        }

        let mut others = self.members.iter().filter(|member| member.name != self.node);
        let other = others.find(|member| member.peer.is_loopback() != announced.is_loopback())?;
        Some(format!(
            "this node has the address {announced}, and {} has {}, but no other machine can reach a loopback \
             address; give every node its machine's address",
            other.name, other.peer
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_other_members_cannot_reach_get_a_warning() {
        for (listening, own, other, is_reachable) in [
            ("0.0.0.0:1", "n1.example:1", "n2.example:1", true),
            ("127.0.0.1:1", "localhost:1", "127.0.0.1:2", true),
            ("127.0.0.1:1", "n1.example:1", "n2.example:1", false),
            ("0.0.0.0:1", "127.0.0.1:1", "192.0.2.2:1", false),
            ("0.0.0.0:1", "192.0.2.1:1", "[::1]:1", false),
        ] {
            let text = format!(
                "cluster = 'c'\nnode = 'n1'\ndata = 'd'\nhttp = '0.0.0.0:9'\npeer = '{listening}'\n\
                 member = [{{ name = 'n1', peer = '{own}' }}, {{ name = 'n2', peer = '{other}' }}]"
            );
            let file: ConfigFile = toml::from_str(&text).expect("valid");
            assert_eq!(file.why_unreachable().is_none(), is_reachable, "{text}");
        }
    }
}
