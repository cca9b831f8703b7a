//! Withdraws a password, a user, a grant and two certificates on a cluster from `cartwheel init`, and tests that they
//! stay refused through each procedure of the operators' manual.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Child;

use tempfile::TempDir;

use crate::cluster::{cartwheel, free_ports, wait_until_ok};
use crate::withdrawal::expired_list;

struct Cluster {
    dir: TempDir,
    /// `init` gives all nodes the same ports, so each has its own loopback address, which starts with this.
    network: String,
    running: BTreeMap<u8, Child>,
}

impl Drop for Cluster {
    fn drop(&mut self) {
        while let Some(node) = self.running.keys().next().copied() {
            self.stop(node);
        }
    }
}

impl Cluster {
    fn host(&self, node: u8) -> String {
        format!("{}.{node}", self.network)
    }

    fn name(&self, node: u8) -> String {
        format!("ip-{}", self.host(node).replace('.', "-"))
    }

    fn path(&self, path: impl AsRef<str>) -> PathBuf {
        self.dir.path().join(path.as_ref())
    }

    /// Runs a command at `node`. `login` is a user with a password, or a certificate's path without its extension.
    fn try_run(&self, node: u8, login: &str, line: &str) -> Result<String, String> {
        let mut command = cartwheel();
        command.current_dir(self.dir.path()).args(line.split(' '));
        command.env("CARTWHEEL_NODE", format!("https://{}:8443", self.host(node)));
        command.env("CARTWHEEL_CA", "carts/ca/ca.pem");
        match login.split_once(':') {
            Some((user, password)) => command
                .env("CARTWHEEL_USER", user)
                .env("CARTWHEEL_PASSWORD", password),
            None => command
                .env("CARTWHEEL_CERTIFICATE", format!("{login}.pem"))
                .env("CARTWHEEL_CERTIFICATE_KEY", format!("{login}.key")),
        };

        let done = command.output().expect("the binary");
        let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        if done.status.success() {
            Ok(output)
        } else {
            Err(output)
        }
    }

    fn run(&self, line: &str) -> String {
        self.try_run(1, "carts/admin/admin", line).expect(line)
    }

    fn run_when_possible(&self, line: &str) {
        wait_until_ok(line, || self.try_run(1, "carts/admin/admin", line).map(drop));
    }

    /// Copies a node's files from the folder of `init` to its machine, as the printed commands do.
    fn install(&self, node: u8) {
        let machine = self.path(format!("m{node}"));
        let folder = self.path(format!("carts/nodes/{}", self.host(node)));
        fs::create_dir_all(&machine).expect("created");
        for file in ["node.toml", "security.toml", "ca.pem", "node.pem", "node.key"] {
            let text = fs::read_to_string(folder.join(file)).expect("it exists");
            let text = text
                .replace("/var/lib/cartwheel/", "")
                .replace("stop_wait_ms = 10000", "");
            fs::write(machine.join(file), text).expect("written");
        }
    }

    fn start(&mut self, node: u8) {
        let log = File::create(self.path(format!("m{node}/log"))).expect("created");
        let mut command = cartwheel();
        command
            .current_dir(self.dir.path())
            .args(["serve", "--config", &format!("m{node}/node.toml")]);
        command.stdout(log.try_clone().expect("a file")).stderr(log);
        self.running.insert(node, command.spawn().expect("the binary"));
    }

    fn stop(&mut self, node: u8) {
        let mut process = self.running.remove(&node).expect("it runs");
        process.kill().expect("killed");
        process.wait().expect("ended");
    }

    fn restore(&self, node: u8, backup: &str) -> String {
        self.run(&format!("restore {backup} --config m{node}/node.toml"))
    }

    fn assert_withdrawn_after(&self, procedure: &str) {
        for &node in self.running.keys() {
            let put = |login| self.try_run(node, login, "put carts alice milk");
            wait_until_ok(&format!("n{node} serves after {procedure}"), || {
                put("shop:fresh").map(drop)
            });
            for login in ["shop:leaked", "fired:gone", "demoted:kept", "revoked", "listed"] {
                assert!(put(login).is_err(), "{login} writes at n{node} after {procedure}");
            }
        }
    }
}

fn start_and_withdraw() -> Cluster {
    let [high, low] = free_ports(1).to_be_bytes();
    let mut cluster = Cluster {
        dir: tempfile::tempdir().expect("a directory"),
        network: format!("127.{high}.{low}"),
        running: BTreeMap::new(),
    };
    cluster.run(&format!(
        "init carts {}",
        [1, 2, 3].map(|node| cluster.host(node)).join(" ")
    ));
    for node in 1..=3 {
        cluster.install(node);
        cluster.start(node);
    }

    cluster.run_when_possible("cluster ok-to-stop");
    for user in [
        "shop password=leaked",
        "fired password=gone",
        "demoted password=kept",
        "revoked",
        "listed",
    ] {
        cluster.run(&format!(
            "admin security add-user {user} --from 127.0.0.0/8 --grant riak_kv.get,riak_kv.put --on any"
        ));
    }
    for user in ["revoked", "listed"] {
        cluster.run(&format!("cert client {user} --ca carts/ca"));
        for file in ["pem", "key"].map(|end| format!("{user}.{end}")) {
            fs::copy(cluster.path(&file), cluster.path(format!("carts/{file}"))).expect("copied");
        }
    }
    for login in ["shop:leaked", "fired:gone", "demoted:kept", "revoked", "listed"] {
        cluster.try_run(3, login, "put carts alice milk").expect(login);
    }
    cluster
        .try_run(1, "carts/backup/backup", "backup create nights/monday")
        .expect("the job's login suffices");
    for line in ["admin security add-user extra", "get carts alice"] {
        let refusal = cluster.try_run(1, "carts/backup/backup", line).expect_err(line);
        assert!(refusal.contains("Permission denied"), "{refusal}");
    }

    cluster.run("admin security alter-user shop password=fresh");
    cluster.run("admin security del-user fired");
    cluster.run("admin security revoke riak_kv.put on any from demoted");
    cluster.run("admin security revoke-certificate revoked.pem");
    let list = expired_list(&cluster.path("carts/ca"), &[&cluster.path("listed.pem")]);
    for node in 1..=3 {
        let path = cluster.path(format!("m{node}/ca.pem"));
        fs::write(&path, fs::read_to_string(&path).expect("it exists") + &list).expect("written");
    }
    for node in 1..=3 {
        wait_until_ok("the list is in force", || {
            match cluster.try_run(node, "listed", "get carts alice") {
                Err(refusal) if refusal.contains("revoked") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }
    cluster
}

#[test]
#[ignore = "second tier: slow"]
fn withdrawn_access_stays_withdrawn_through_each_procedure() {
    let mut cluster = start_and_withdraw();
    cluster.assert_withdrawn_after("the withdrawals");

    assert!(
        cluster
            .run("import nights/monday --users")
            .contains("removed here: fired")
    );
    // The backup must be from before the window.
    std::thread::sleep(std::time::Duration::from_secs(2));
    cluster.run("import nights/monday --rollback --since 1s --until now");
    cluster.assert_withdrawn_after("an import and a rollback");

    cluster.stop(3);
    fs::remove_dir_all(cluster.path("m3/data")).expect("removed");
    cluster.start(3);
    cluster.assert_withdrawn_after("a lost disk");

    cluster.run_when_possible("cluster transfers --watch");
    cluster.stop(2);
    fs::remove_dir_all(cluster.path("m2/data")).expect("removed");
    assert!(
        cluster
            .restore(2, "nights/monday")
            .contains("go back to those in the backup")
    );
    cluster.start(2);
    cluster.assert_withdrawn_after("the restore of one node");

    fs::create_dir_all(cluster.path("spare/data")).expect("created");
    for file in ["node.toml", "security.toml", "ca.pem", "node.pem", "node.key"] {
        fs::copy(
            cluster.path(format!("m2/{file}")),
            cluster.path(format!("spare/{file}")),
        )
        .expect("copied");
    }
    let into_empty_folder = cluster.run("restore nights/monday --config spare/node.toml");
    assert!(
        into_empty_folder.contains("go back to those in the backup"),
        "{into_empty_folder}"
    );

    cluster.run_when_possible("backup create nights/tuesday");
    for source in ["data.before", "tuesday"] {
        (1..=3).for_each(|node| cluster.stop(node));
        for node in 1..=3 {
            let [data, old] = ["data", "data.before"].map(|name| cluster.path(format!("m{node}/{name}")));
            match source {
                "tuesday" => fs::remove_dir_all(data).and_then(|()| fs::remove_dir_all(old)),
                _ => fs::rename(data, old),
            }
            .expect("moved");
            assert!(cluster.restore(node, "nights/monday").contains(source));
        }
        (1..=3).for_each(|node| cluster.start(node));
        cluster.assert_withdrawn_after(&format!("the restore of all nodes beside {source}"));
    }

    change_members_and_certificates(&mut cluster);
}

fn change_members_and_certificates(cluster: &mut Cluster) {
    for (change, command) in [
        (
            format!("--join {}", cluster.host(4)),
            format!("join {}", cluster.name(4)),
        ),
        (
            format!("--replace {} {}", cluster.host(3), cluster.host(5)),
            format!("replace {} {}", cluster.name(3), cluster.name(5)),
        ),
    ] {
        let node = cluster.running.len() as u8 + 1;
        cluster.run(&format!("init carts {change}"));
        cluster.install(node);
        cluster.start(node);
        cluster.run_when_possible(&format!("cluster {command}"));
        cluster.run_when_possible("cluster commit");
        cluster.run_when_possible("cluster transfers --watch");
        if node == 5 {
            cluster.stop(3);
        }
        cluster.assert_withdrawn_after(&change);
    }

    for change in [
        "--renew",
        "--change-ca add",
        "--change-ca switch",
        "--change-ca drop",
    ] {
        cluster.run(&format!("init carts {change}"));
        for node in [1, 2, 4, 5] {
            cluster.install(node);
            cluster.stop(node);
            cluster.start(node);
        }
        cluster.assert_withdrawn_after(&format!("{change} and a restart"));
        assert!(!cluster.path("carts/revoked.pem").exists() && !cluster.path("carts/listed.pem").exists());
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_lone_node_withdraws_access_by_force_and_gives_none() {
    let mut cluster = start_and_withdraw();
    cluster.run("admin security add-group staff");
    cluster.stop(1);
    for change in [
        "alter-user shop groups=staff",
        "add-password shop password=second",
    ] {
        let line = format!("admin security {change}");
        cluster
            .try_run(2, "carts/admin/admin", &line)
            .expect("a majority");
    }
    (2..=3).for_each(|node| cluster.stop(node));

    cluster.start(1);
    cluster.run_when_possible("admin security print-users");
    let refusal = |line| cluster.try_run(1, "carts/admin/admin", line).expect_err(line);
    wait_until_ok("n1 serves", || {
        let refusal = refusal("admin security alter-user shop password=newest");
        refusal.contains("--force withdraws").ok_or(refusal)
    });
    assert!(refusal("admin security add-user extra --force").contains("can only withdraw"));
    assert!(
        cluster
            .run("admin security alter-user shop password=newest --force")
            .contains("does not answer")
    );

    (2..=3).for_each(|node| cluster.start(node));
    wait_until_ok("n3 has the new password", || {
        cluster.try_run(3, "shop:newest", "get carts alice").map(drop)
    });
    for login in ["shop:fresh", "shop:second"] {
        assert!(cluster.try_run(3, login, "get carts alice").is_err(), "{login}");
    }
    assert!(cluster.run("admin security print-user shop").contains("staff"));
}
