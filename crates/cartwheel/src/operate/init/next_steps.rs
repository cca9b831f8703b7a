//! What `cartwheel init` prints: what it has written, and the commands that install that.

use std::path::{Path, PathBuf};

use cartwheel_cli::output::{counted, shell_path};

use super::balancers::{self, Balancer, Program};
use super::change_ca::Step;
use super::host::Host;
use super::nodes::{self, Node};
use super::original::Original;

pub fn after_create(
    dir: &Path,
    cluster: &str,
    nodes: &[Node],
    balancers: &[Balancer],
    original: Option<&Original>,
) -> String {
    let path = shell_path(dir);
    let install = match original {
        Some(original) => restore_nodes(dir, cluster, nodes, original),
        None => format!("Install and start the nodes:\n{}", install_nodes(dir, nodes)),
    };
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    format!(
        "Wrote {path}: the cluster {cluster}, with the nodes {names}.\n\
         Keep the folder private, and keep a copy: it has the key that signs all certificates.\n\
         \n\
         {install}\n\
         Turn on backups and monitoring on this machine:\n\
         {jobs}\
         \x20 systemctl enable --now cartwheel-backup.timer\n\
         \x20 systemctl restart prometheus\n\
         \n\
         Log in, and see that the cluster has formed:\n\
         \x20 . {login}\n\
         \x20 cartwheel cluster status\n\
         {balancers}\n\
         docs/operate/three-machines.md explains these steps.",
        names = names.join(", "),
        jobs = copy_jobs(dir),
        login = login(dir),
        balancers = install_balancers(dir, balancers),
    )
}

pub fn after_change(
    dir: &Path,
    added: &[Node],
    relisted: &[(Node, PathBuf)],
    old: Option<&Node>,
    balancers: &[Balancer],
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
        let remote = remote_at(&node.host);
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

    text += &format!(
        "\nUpdate the backup job, Prometheus and your login, and then any clients that list the nodes:\n{}  . {}\n",
        copy_jobs(dir),
        login(dir)
    );
    text += &install_balancers(dir, balancers);
    text.trim_end().to_owned()
}

pub fn after_renewal(
    dir: &Path,
    nodes: &[Node],
    renewed: &[PathBuf],
    new_balancers: &[Balancer],
    previous: Option<&Path>,
) -> String {
    format!(
        "Renewed {}.\n{}\nInstall them. No node needs a restart:\n{}{}\n{}",
        counted(renewed.len(), "certificate"),
        moved_to(previous),
        install_certificates(dir, nodes, &["node.pem", "node.key"]),
        install_balancers(dir, new_balancers),
        hand_out(dir, renewed)
    )
}

/// `certificates` has those of all nodes and users in the folder.
pub fn after_ca_step(
    dir: &Path,
    step: Step,
    nodes: &[Node],
    balancers: &[Balancer],
    certificates: &[PathBuf],
    previous: Option<&Path>,
) -> String {
    let command = format!("cartwheel init {} --change-ca", shell_path(dir));
    let give_ca = format!(
        "Give {} to every application, and to anyone else who has a copy.",
        shell_path(&dir.join(super::CA))
    );
    let (state, last_words) = match step {
        Step::Add => (
            "Step 1 of 3: the folder trusts the old and the new authority.",
            format!("{give_ca}\nWhen all have it, run `{command} switch`."),
        ),
        Step::Switch => (
            "Step 2 of 3: the folder's certificates are from the new authority.",
            format!(
                "{}\nWhen all have theirs, run `{command} drop`.",
                hand_out(dir, certificates)
            ),
        ),
        Step::Drop => ("Step 3 of 3: the folder trusts no old authority.", give_ca),
    };

    // Each step copies all files, so that a node that has missed one catches up.
    let mut text = format!(
        "{state}\n{}\nInstall the files. No node needs a restart:\n{}",
        moved_to(previous),
        install_certificates(dir, nodes, &["ca.pem", "node.pem", "node.key"])
    );
    if step != Step::Switch {
        for balancer in balancers {
            let file = shell_path(&dir.join(balancer.folder()).join(balancers::CA_FILE));
            let program = balancer.program.name();
            text += &format!(
                "\nIf {host} runs {program}:\n  rsync {file} {}:/etc/{program}\n  \
                 ssh root@{host} systemctl try-reload-or-restart {program}\n",
                remote_at(&balancer.host),
                host = balancer.host
            );
        }
    }
    format!("{text}\n{last_words}")
}

fn install_certificates(dir: &Path, nodes: &[Node], files: &[&str]) -> String {
    let from = shell_path(&dir.join(nodes::FOLDER));
    let files: Vec<String> = files.iter().map(|file| format!("{from}/$host/{file}")).collect();
    let copy = format!(
        "rsync -ac --chown=cartwheel: {} {}:/etc/cartwheel",
        files.join(" "),
        remote(nodes)
    );
    // Prometheus before 2.42 keeps its old certificate, and a reload skips a job whose settings are unchanged.
    format!(
        "{}{}  systemctl try-restart prometheus\n",
        for_each_host(nodes, &[copy]),
        copy_jobs(dir)
    )
}

/// Names those of the `certificates` that no printed command installs.
fn hand_out(dir: &Path, certificates: &[PathBuf]) -> String {
    let mut text = String::new();
    for path in certificates {
        if super::certificates::is_handed_out(path) {
            text += &format!(
                "Give {} and its key to their user.\n",
                shell_path(&dir.join(path))
            );
        }
    }
    text + "Renew any user's certificate outside this folder with `cartwheel cert client`."
}

fn install_balancers(dir: &Path, balancers: &[Balancer]) -> String {
    let mut text = String::new();
    for balancer in balancers {
        let host = &balancer.host;
        let program = balancer.program.name();
        let from = shell_path(&dir.join(balancer.folder()).join(""));
        let copy = format!("  rsync -rbc {from} {}:/etc/{program}\n", remote_at(host));

        text += &match balancer.program {
            Program::Haproxy => format!("\nIf {host} runs haproxy:\n{copy}"),
            Program::Nginx => format!(
                "\nIf {host} runs nginx, and has its own certificate in /etc/nginx/{}.pem and .key:\n{copy}  \
                 ssh root@{host} systemctl enable /etc/nginx/cartwheel-resolve.service\n  \
                 ssh root@{host} systemctl restart cartwheel-resolve\n",
                balancers::dns_name(host)
            ),
        };
        text += &format!("  ssh root@{host} systemctl reload-or-restart {program}\n");
    }
    if !balancers.is_empty() {
        text += "A file that is replaced there is kept with a ~ after its name.\n";
    }
    text
}

fn moved_to(previous: Option<&Path>) -> String {
    match previous {
        Some(previous) => format!("The outdated files are now in {}.\n", shell_path(previous)),
        None => String::new(),
    }
}

const START: &str = "ssh root@$host systemctl enable --now cartwheel";

fn install_nodes(dir: &Path, nodes: &[Node]) -> String {
    let mut commands = install_commands(dir, nodes);
    commands.push(START.to_owned());
    for_each_host(nodes, &commands)
}

fn install_commands(dir: &Path, nodes: &[Node]) -> Vec<String> {
    let remote = remote(nodes);
    let from = shell_path(&dir.join(nodes::FOLDER));
    vec![
        format!("scp cartwheel_*.deb {remote}:/tmp/cartwheel.deb"),
        "ssh root@$host apt-get install -y /tmp/cartwheel.deb".to_owned(),
        format!("rsync -a --chown=cartwheel: {from}/$host/ {remote}:/etc/cartwheel"),
    ]
}

fn restore_nodes(dir: &Path, cluster: &str, nodes: &[Node], original: &Original) -> String {
    const COPY: &str = "/var/lib/cartwheel/to-restore";

    let mut restore =
        format!("runuser -u cartwheel -- cartwheel restore {COPY} --config /etc/cartwheel/node.toml");
    if cluster != original.manifest.cluster {
        // The remote shell reads the name a second time.
        restore += &format!(" --as {}", shell_path(shell_path(cluster.as_ref()).as_ref()));
    }
    let backup = shell_path(&original.backup.join(""));
    let mut commands = install_commands(dir, nodes);
    commands.extend([
        "ssh root@$host install -d -o cartwheel -g cartwheel -m 700 /var/lib/cartwheel".to_owned(),
        format!("rsync -a --chown=cartwheel: {backup} {}:{COPY}", remote(nodes)),
        format!("ssh root@$host {restore}"),
        format!("ssh root@$host rm -r {COPY}"),
    ]);
    format!(
        "Install the nodes, and restore their data:\n{}\nStart them only if every one was restored:\n{}",
        for_each_host(nodes, &commands),
        for_each_host(nodes, &[START.to_owned()])
    )
}

/// Returns the word for `$host` in `scp` and `rsync`, which need brackets around an IPv6 address.
fn remote(nodes: &[Node]) -> &'static str {
    if nodes.iter().any(|node| node.host.is_ipv6()) {
        "\"root@[$host]\""
    } else {
        "root@$host"
    }
}

fn remote_at(host: &Host) -> String {
    if host.is_ipv6() {
        format!("\"root@[{host}]\"")
    } else {
        format!("root@{host}")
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
