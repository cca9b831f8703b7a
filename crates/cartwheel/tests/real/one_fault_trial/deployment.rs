//! A cluster as `docs/operate/three-machines.md` installs it: with host names, TLS and users.

use std::ffi::OsString;
use std::fs;
use std::process::Command;

use cartwheel_client::{Client, Tls};
use cartwheel_testkit::traffic::DATA_TYPES;

use super::name_server::{NameServer, ask_as};
use crate::cluster::{Cluster, Node, cartwheel, command, free_address, wait_until, wait_until_ok};
use crate::fake_clock::{self, set_clock};
use crate::https::{Authority, Login, client_tls_config, host_of, peer_tls_config};

pub const NODES: usize = 5;
pub const USER: &str = "shop";
pub const PASSWORD: &str = "milk";
const PERMISSIONS: &str = "riak_kv.get,riak_kv.put,riak_kv.delete,riak_kv.list_keys,riak_kv.index";
const ADMINISTRATOR: &str = r#"
enabled = true
user = [{ name = "oscar" }]
source = [{ users = ["oscar"], cidr = "0.0.0.0/0", method = "certificate" }]
[[grant]]
to = ["oscar"]
permissions = ["cartwheel.admin", "riak_kv.get", "riak_kv.list_keys", "riak_core.get_bucket_type"]
"#;

pub struct Deployment {
    pub cluster: Cluster,
    pub names: NameServer,
    pub authority: Authority,
    pub urls: Vec<String>,
    pb: Vec<String>,
}

impl Deployment {
    pub fn install(old_binary: Option<&OsString>) -> Self {
        let names = NameServer::start();
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::new(&dir.path().join("ca"));
        let oscar = authority.certify_user("oscar");
        let mut nodes: Vec<Node> = (1..=NODES)
            .map(|number| Node::new(&dir, &format!("n{number}")))
            .collect();

        let mut members = String::new();
        for Node { name, peer, .. } in &nodes {
            members += &format!(
                "[[member]]\nname = '{name}'\npeer = '{}:{}'\n",
                host_of(name),
                peer.port()
            );
        }

        let mut urls = Vec::new();
        let mut all_pb = Vec::new();
        for node in &mut nodes {
            let Node { name, http, peer, .. } = &*node;
            let https_address = free_address();
            let [peer, https, pb] = [*peer, https_address, free_address()].map(|address| address.port());
            let tls = peer_tls_config(&authority, name) + &client_tls_config(&authority, node);
            let config = format!(
                "cluster = 'trial'\nnode = '{name}'\ndata = 'data'\nsecurity = 'security.toml'\n\
                 http = '{http}'\nhttps = '0.0.0.0:{https}'\npb = '0.0.0.0:{pb}'\npeer = '0.0.0.0:{peer}'\n\
                 {tls}{members}"
            );
            fs::write(node.config(), config).expect("written");
            fs::write(node.dir().join("security.toml"), ADMINISTRATOR).expect("written");
            authority.certify(name, node.dir());
            urls.push(format!("https://{}:{https}", host_of(name)));
            all_pb.push(format!("{}:{pb}", host_of(name)));

            node.login = Some(Login::new(https_address, &authority, &oscar));
            set_clock(node, "+0");
            start(node, old_binary.map_or_else(cartwheel, command));
        }

        let cluster = Cluster { nodes, dir };
        cluster.wait_until_drained();
        let deployment = Self {
            cluster,
            names,
            authority,
            urls,
            pb: all_pb,
        };
        deployment.add_user_and_types();
        deployment
    }

    fn add_user_and_types(&self) {
        self.administer("security enable");
        self.administer(&format!("security add-user {USER} password={PASSWORD}"));
        self.administer(&format!("security add-source {USER} 0.0.0.0/0 password"));
        self.administer(&format!("security grant {PERMISSIONS} on any to {USER}"));

        for name in DATA_TYPES {
            self.administer(&format!(
                r#"bucket-type create {name} {{"props":{{"datatype":"{name}"}}}}"#
            ));
            self.administer(&format!("bucket-type activate {name}"));
            for node in &self.cluster.nodes {
                wait_until("every node knows the type", || {
                    node.get(&format!("/types/{name}/props"))
                        .is_ok_and(|response| response.status == 200)
                });
            }
        }
    }

    fn administer(&self, words: &str) {
        wait_until_ok(words, || {
            succeeds(self.command().arg("admin").args(words.split(' ')))
        });
    }

    /// Returns the command with the administrator's login, and the names of all nodes.
    pub fn command(&self) -> Command {
        let mut command = self.cluster.nodes[0].login.as_ref().expect("a login").command();
        command.env("CARTWHEEL_NODE", self.urls.join(","));
        command
    }

    pub fn client(&self) -> Client {
        let tls = Tls::with_ca_file(self.authority.ca()).expect("an authority");
        Client::builder()
            .tls(tls)
            .user(USER, PASSWORD)
            .build(&self.pb)
            .expect("a client")
    }

    /// Replaces the two files of a node's certificate, one after the other.
    pub fn renew_certificate(&self, node: &Node) {
        let renewed = node.dir().join("renewed");
        self.authority.certify(&node.name, &renewed);
        for extension in ["pem", "key"] {
            let file = format!("{}.{extension}", node.name);
            fs::rename(renewed.join(&file), node.dir().join(&file)).expect("moved");
        }
    }
}

pub fn succeeds(command: &mut Command) -> Result<(), String> {
    let output = command.output().expect("the binary");
    if !output.status.success() {
        return Err(format!("{output:?}"));
    }
    Ok(())
}

fn start(node: &mut Node, mut program: Command) {
    ask_as(&node.name, &mut program);
    fake_clock::start(node, program);
}

pub fn start_serving(node: &mut Node) {
    start_serving_with(node, cartwheel());
}

pub fn start_serving_with(node: &mut Node, program: Command) {
    start(node, program);
    wait_until(&format!("{} serves", node.name), || {
        node.status()["serves"] == true
    });
}
