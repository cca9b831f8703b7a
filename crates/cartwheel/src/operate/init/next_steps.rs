//! What `cartwheel init` prints: what it has written, and the commands that install that.

use std::path::{Path, PathBuf};

use super::nodes::{self, Node};
use crate::common::output::{counted, shell_path};

pub fn after_create(dir: &Path, cluster: &str, nodes: &[Node]) -> String {
    let path = shell_path(dir);
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    format!(
        "Wrote {path}: the cluster {cluster}, with the nodes {names}.\n\
         Keep the folder private, and keep a copy: it has the key that signs all certificates.\n\
         \n\
         Install and start the nodes:\n{install}\n\
         Turn on nightly backups and monitoring on this machine:\n\
         {jobs}\
         \x20 systemctl enable --now cartwheel-backup.timer\n\
         \x20 systemctl restart prometheus\n\
         \n\
         Log in, and see that the cluster has formed:\n\
         \x20 . {login}\n\
         \x20 cartwheel cluster status\n\
         \n\
         docs/operate/three-machines.md explains these steps.",
        names = names.join(", "),
        install = install_nodes(dir, nodes),
        jobs = copy_jobs(dir),
        login = login(dir),
    )
}

pub fn after_change(
    dir: &Path,
    added: &[Node],
    relisted: &[(Node, PathBuf)],
    old: Option<&Node>,
    previous: Option<&Path>,
) -> String {
    let mut text = String::new();
    for node in added {
        text += &format!(
            "Wrote {}, for the node {}.\n",
            shell_path(&dir.join(node.folder())),
            node.name
        );
    }
    text += &moved_to(previous);

    if !added.is_empty() {
        text += &format!(
            "\nInstall and start the new nodes:\n{}",
            install_nodes(dir, added)
        );
    }
    for (node, file) in relisted {
        let remote = remote(std::slice::from_ref(node)).replace("$host", &node.host.to_string());
        text += &format!(
            "\nList them at {}, unless it is gone for good. It needs no restart:\n  \
             rsync -a --chown=cartwheel: {} {remote}:/etc/cartwheel/node.toml\n",
            node.name,
            shell_path(&dir.join(file))
        );
    }
    match (added, old) {
        ([new], Some(old)) => {
            let command = format!("cartwheel cluster replace {} {}", old.name, new.name);
            text += &format!(
                "\nMove the data. Add --dead to the first command if {} is gone for good:\n  {command}\n",
                old.name
            );
        }
        ([], Some(old)) => {
            let name = &old.name;
            text += &format!(
                "\nUnless {name} has left already, move its data. If it is gone for good, use `remove`:\n  cartwheel cluster leave {name}\n"
            );
        }
        _ => {
            text += "\nMove the data:\n";
            for node in added {
                text += &format!("  cartwheel cluster join {}\n", node.name);
            }
        }
    }
    text += "  cartwheel cluster commit\n  cartwheel cluster transfers --watch\n";

    text + &format!(
        "\nUpdate the backup job, Prometheus and your login, and then your clients or load balancer:\n{}  . {}",
        copy_jobs(dir),
        login(dir)
    )
}

pub fn after_renewal(dir: &Path, nodes: &[Node], renewed: &[PathBuf], previous: Option<&Path>) -> String {
    let mut text = format!(
        "Renewed {}.\n{}",
        counted(renewed.len(), "certificate"),
        moved_to(previous)
    );
    let remote = remote(nodes);
    let from = shell_path(&dir.join(nodes::FOLDER));
    text += &format!(
        "\nInstall them. Nothing needs a restart:\n{}{}",
        for_each_host(
            nodes,
            &[format!(
                "rsync -a --chown=cartwheel: {from}/$host/node.pem {from}/$host/node.key {remote}:/etc/cartwheel"
            )]
        ),
        copy_jobs(dir)
    );

    let own = [nodes::FOLDER, "admin", "backup", "prometheus"];
    for path in renewed
        .iter()
        .filter(|path| !own.iter().any(|folder| path.starts_with(folder)))
    {
        text += &format!(
            "\nGive {} and its key to their user.",
            shell_path(&dir.join(path))
        );
    }
    text + "\nRenew any user's certificate outside this folder with `cartwheel cert client`."
}

fn moved_to(previous: Option<&Path>) -> String {
    match previous {
        Some(previous) => format!("The outdated files are now in {}.\n", shell_path(previous)),
        None => String::new(),
    }
}

fn install_nodes(dir: &Path, nodes: &[Node]) -> String {
    let remote = remote(nodes);
    let from = shell_path(&dir.join(nodes::FOLDER));
    let commands = [
        format!("scp cartwheel_*.deb {remote}:/tmp/cartwheel.deb"),
        "ssh root@$host apt-get install -y /tmp/cartwheel.deb".to_owned(),
        format!("rsync -a --chown=cartwheel: {from}/$host/ {remote}:/etc/cartwheel"),
        "ssh root@$host systemctl enable --now cartwheel".to_owned(),
    ];
    for_each_host(nodes, &commands)
}

/// Returns the word for `$host` in `scp` and `rsync`, which need brackets around an IPv6 address.
fn remote(nodes: &[Node]) -> &'static str {
    if nodes.iter().any(|node| node.host.is_ipv6()) {
        "\"root@[$host]\""
    } else {
        "root@$host"
    }
}

fn for_each_host(nodes: &[Node], commands: &[String]) -> String {
    let hosts: Vec<String> = nodes.iter().map(|node| node.host.to_string()).collect();
    format!(
        "  for host in {}; do\n    {}\n  done\n",
        hosts.join(" "),
        commands.join("\n    ")
    )
}

fn copy_jobs(dir: &Path) -> String {
    let [backup, prometheus] = ["backup/", "prometheus/"].map(|folder| shell_path(&dir.join(folder)));
    format!(
        "  rsync -a --chown=cartwheel: {backup} /etc/cartwheel\n\
         \x20 rsync -ab --chown=prometheus: {prometheus} /etc/prometheus\n"
    )
}

fn login(dir: &Path) -> String {
    shell_path(&dir.join("login.sh"))
}
