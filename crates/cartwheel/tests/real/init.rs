//! Tests `cartwheel init`. `ci/real/installation.py` installs its files as the manual says.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::cluster::cartwheel;

/// Returns the standard output and standard error of a command that must exit with `status`.
fn output_of(command: &mut Command, status: i32) -> String {
    let Output {
        status: ended,
        stdout,
        stderr,
    } = command.output().expect("the binary");
    let text = String::from_utf8([stdout, stderr].concat()).expect("text");
    assert_eq!(ended.code(), Some(status), "{command:?}: {text}");
    text
}

fn run_in(dir: &Path, line: &str, status: i32) -> String {
    output_of(cartwheel().current_dir(dir).args(line.split(' ')), status)
}

fn text_of(path: &Path) -> String {
    fs::read_to_string(path).expect("it exists")
}

/// Returns all files below `dir`, and asserts that only their owner can read them.
fn private_files(dir: &Path) -> BTreeMap<PathBuf, String> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("a folder") {
        let path = entry.expect("an entry").path();
        assert_eq!(
            path.metadata().expect("it exists").permissions().mode() & 0o077,
            0,
            "{path:?}"
        );
        if path.is_dir() {
            files.extend(private_files(&path));
        } else {
            files.insert(path.clone(), fs::read_to_string(path).expect("text"));
        }
    }
    files
}

#[test]
fn a_refusal_names_its_cause_and_writes_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    run_in(dir.path(), "init carts a.example b.example c.example", 0);
    let before = private_files(dir.path());

    for (line, words) in [
        ("init carts x.example", "has a cluster already"),
        ("init carts/ca x.example", "not an empty folder"),
        ("init new a.example A.example", "given twice"),
        ("init new a.example:8099", "without a scheme, a user or a port"),
        ("init a.example b.example c.example", "the folder comes first"),
        ("init new a.example --partitions 7", "partitions"),
        ("init new --join a.example", "has no nodes"),
        ("init carts --join a.example", "has a folder already"),
        (
            "init carts --replace x.example y.example",
            "is not among the nodes",
        ),
        (
            "init carts --replace a.example x.example y.example",
            "takes one new host",
        ),
        ("init carts --change-ca switch", "--change-ca add"),
    ] {
        let error = run_in(dir.path(), line, 2);
        assert!(error.contains(words), "{line}: {error}");
        assert!(private_files(dir.path()) == before, "{line}");
    }
}

#[test]
fn a_foreign_authority_and_a_copied_folder_are_noticed() {
    let dir = tempfile::tempdir().expect("a directory");
    run_in(dir.path(), "init carts a.example b.example c.example", 0);
    fs::rename(dir.path().join("carts/ca"), dir.path().join("ca")).expect("moved");
    run_in(dir.path(), "cert authority carts/ca", 0);
    for line in ["init carts --renew", "init carts --join d.example"] {
        assert!(run_in(dir.path(), line, 2).contains("no authority"), "{line}");
    }

    let copy = ["-R", "carts/nodes/a.example", "carts/nodes/a.example.bak"];
    output_of(Command::new("cp").current_dir(dir.path()).args(copy), 0);
    assert!(run_in(dir.path(), "init carts --renew", 2).contains("both have the node a"));
}

#[test]
fn a_sole_founder_gets_a_configuration_that_lists_the_new_nodes() {
    for (change, file) in [
        ("--join b.example", "carts/nodes/a.example/node.toml"),
        ("--replace a.example b.example", "carts/leaving/a.example.toml"),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        run_in(dir.path(), "init carts a.example", 0);
        let steps = run_in(dir.path(), &format!("init carts {change}"), 0);

        let copy = format!("{file} root@a.example:/etc/cartwheel/node.toml");
        assert!(steps.contains(&copy), "{steps}");
        let text = fs::read_to_string(dir.path().join(file)).expect("it exists");
        assert!(
            text.contains("node = \"a\"") && text.contains("b.example:8099"),
            "{text}"
        );
    }
}

#[test]
fn changes_keep_edits_and_lose_no_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let read = |path: &str| fs::read_to_string(dir.path().join("carts").join(path)).expect("it exists");
    run_in(
        dir.path(),
        "init carts a.example 2001:db8::1 192.0.2.1 --balancer lb.example",
        0,
    );
    run_in(dir.path(), "cert client shop --ca carts/ca -o shop", 0);
    fs::rename(dir.path().join("shop"), dir.path().join("carts/shop")).expect("moved");
    output_of(Command::new("chmod").args(["-R", "go="]).arg(dir.path()), 0);
    let edited = format!(
        "# ours\nriak_defaults = true\n{}",
        read("nodes/a.example/node.toml")
    );
    fs::write(dir.path().join("carts/nodes/a.example/node.toml"), edited).expect("written");
    let before = private_files(dir.path());

    let steps = run_in(dir.path(), "init carts --replace a.example d.example", 0);
    assert!(steps.contains("cartwheel cluster replace a d\n"), "{steps}");
    assert!(read("nodes/d.example/node.toml").starts_with("# ours\nriak_defaults = true\n"));
    for list in [
        "login.sh",
        "backup/nodes.env",
        "prometheus/cartwheel/targets.yaml",
    ] {
        assert!(
            read(list).contains("d.example:8443") && !read(list).contains("a.example"),
            "{list}"
        );
    }

    let steps = run_in(dir.path(), "init carts --renew", 0);
    assert!(
        steps.contains("Renewed 7 certificates") && steps.contains("shop/shop.pem"),
        "{steps}"
    );
    let after = private_files(dir.path());
    for (path, text) in &before {
        assert!(after.values().any(|kept| kept == text), "{path:?} is lost");
        let is_leaf_key = path.extension().is_some_and(|end| end == "key") && !path.ends_with("ca.key");
        assert!(
            !is_leaf_key || after.get(path) != Some(text),
            "{path:?} is not renewed"
        );
    }

    let (_, pem) =
        x509_parser::pem::parse_x509_pem(read("nodes/d.example/node.pem").as_bytes()).expect("PEM");
    assert_eq!(
        cartwheel_node::hosts_of(&pem.contents),
        ["d", "d.example", "lb.example"]
    );
    for host in ["d.example", "2001:db8::1", "192.0.2.1"] {
        let mut check = cartwheel();
        check.current_dir(dir.path()).env("CARTWHEEL_SET_DATA", "data");
        output_of(
            check.args(["config", "check", &format!("carts/nodes/{host}/node.toml")]),
            0,
        );
    }
}

#[test]
fn the_balancers_files_are_the_shipped_examples() {
    let dir = tempfile::tempdir().expect("a directory");
    let init = "init carts n1.example n2.example n3.example --balancer carts.example";
    run_in(dir.path(), init, 0);

    let examples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/balancers");
    let written = dir.path().join("carts/balancers/carts.example");
    for (example, file) in [
        (examples.join("haproxy.cfg"), "haproxy/haproxy.cfg"),
        (examples.join("nginx.conf"), "nginx/cartwheel.conf"),
        (
            examples.join("cartwheel-resolve.sh"),
            "nginx/cartwheel-resolve.sh",
        ),
        (dir.path().join("carts/ca/ca.pem"), "haproxy/cartwheel-ca.pem"),
        (dir.path().join("carts/ca/ca.pem"), "nginx/cartwheel-ca.pem"),
    ] {
        assert_eq!(text_of(&written.join(file)), text_of(&example), "{file}");
    }
}

#[test]
fn a_balancer_follows_the_members_and_keeps_its_edits() {
    let dir = tempfile::tempdir().expect("a directory");
    run_in(dir.path(), "init carts a.example aa.example b.example", 0);
    let steps = run_in(dir.path(), "init carts --renew --balancer 192.0.2.9", 0);
    assert!(steps.contains("reload-or-restart haproxy"), "{steps}");

    let folder = dir.path().join("carts/balancers/192.0.2.9");
    let haproxy = folder.join("haproxy/haproxy.cfg");
    let nginx = folder.join("nginx/cartwheel.conf");
    assert!(text_of(&nginx).contains("proxy_ssl_name ip-192-0-2-9;"));
    let edited = text_of(&haproxy).replace(" a.example:8443", " a.example:8443 weight 7");
    fs::write(&haproxy, format!("# ours\n{edited}")).expect("written");

    run_in(dir.path(), "init carts --replace a.example 2001:db8::1", 0);
    run_in(dir.path(), "init carts --join c.example", 0);
    run_in(dir.path(), "init carts --remove b.example", 0);
    let text = text_of(&haproxy);
    let mut servers = Vec::from_iter(text.lines().filter_map(|line| line.strip_prefix("    server ")));
    servers.retain(|line| line.contains(":8443") && line.contains("backup"));
    assert_eq!(
        servers,
        [
            "ip-2001-db8-0-0-0-0-0-1:libc [2001:db8::1]:8443 weight 7 backup init-addr libc,none",
            "aa:libc aa.example:8443 backup init-addr libc,none",
            "c:libc c.example:8443 backup init-addr libc,none",
        ]
    );
    assert!(text.starts_with("# ours\n"), "{text}");
    assert_eq!(text.matches("\n    server ").count(), 12, "{text}");
    assert_eq!(text_of(&nginx).matches("server c.example:8443").count(), 2);
    assert_eq!(
        fs::read_dir(dir.path().join("carts/balancers"))
            .expect("a folder")
            .count(),
        1
    );

    fs::write(&haproxy, "all ours").expect("written");
    fs::remove_dir_all(folder.join("nginx")).expect("removed");
    let steps = run_in(dir.path(), "init carts --join d.example", 0);
    assert!(
        steps.contains("haproxy.cfg was not changed") && !steps.contains("nginx"),
        "{steps}"
    );
    assert_eq!(text_of(&haproxy), "all ours");
}

/// The node runs from a copy of its folder, which lags until the test installs a step.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "second tier: slow"]
fn the_authority_changes_in_order_and_only_after_the_nodes_have_the_last_step() {
    let dir = tempfile::tempdir().expect("a directory");
    let [.., high, low] = std::process::id().to_be_bytes();
    let host = format!("127.{high}.{low}.8");
    let shell = |line: &str| output_of(Command::new("sh").current_dir(dir.path()).args(["-c", line]), 0);
    run_in(dir.path(), &format!("init carts {host} --balancer lb.example"), 0);
    run_in(dir.path(), "cert client shop --ca carts/ca -o carts/shop", 0);
    shell("cp carts/ca/ca.pem carts/shop; chmod -R go= carts; mkdir installed");
    let install = || shell(&format!("cp carts/nodes/{host}/* installed"));
    install();
    let _node = start_node(&dir, "installed", &host);

    let folder = dir.path().join("carts");
    let old = text_of(&folder.join("ca/ca.pem"));
    let take = |step: &str, status| run_in(dir.path(), &format!("init carts --change-ca {step}"), status);
    let changes_nothing = |step: &str, status, words: &str| {
        let before = private_files(&folder);
        let output = take(step, status);
        assert!(output.contains(words), "{step}: {output}");
        assert!(private_files(&folder) == before, "{step}");
    };
    let authorities = || {
        let mut copies = private_files(&folder);
        copies.retain(|path, _| {
            path.to_string_lossy().ends_with("ca.pem") && !path.starts_with(folder.join("previous"))
        });
        let text = text_of(&folder.join("ca/ca.pem"));
        assert_eq!(Vec::from_iter(copies.into_values()), vec![text.clone(); 8]);
        (text.matches("BEGIN").count(), text.contains(&old))
    };
    let lagging = format!("not in use at {host};");

    assert!(take("add", 0).contains("root@lb.example:/etc/haproxy"));
    assert_eq!(authorities(), (2, true));
    changes_nothing("add", 0, "rsync");
    changes_nothing("drop", 2, "first run");
    changes_nothing("switch", 2, &lagging);

    install();
    let steps = take("switch", 0);
    assert!(
        steps.contains("Give carts/shop/shop.pem") && !steps.contains("warning"),
        "{steps}"
    );
    changes_nothing("switch", 0, "rsync");
    changes_nothing("add", 2, "under way");
    changes_nothing("drop", 2, &lagging);

    install();
    assert!(!take("drop", 0).contains("warning"));
    assert_eq!(authorities(), (1, false));
    changes_nothing("drop", 0, "rsync");
    assert!(run_in(dir.path(), "init carts --renew", 0).contains("Renewed 5 certificates"));
}

/// Runs the node in `folder` until it serves. Linux has all of 127.0.0.0/8, so it can have the usual ports.
#[cfg(target_os = "linux")]
fn start_node(dir: &tempfile::TempDir, folder: &str, host: &str) -> crate::cluster::Node {
    let mut node = crate::cluster::Node::new(dir, folder);
    node.http = format!("{host}:8098").parse().expect("an address");
    let mut serve = cartwheel();
    serve
        .env("CARTWHEEL_SET_DATA", "data")
        .env("CARTWHEEL_SET_FOUNDING_WAIT_MS", "0");
    node.spawn_with(serve);
    crate::cluster::wait_until("it serves", || {
        crate::http::get(node.http, "/ready").is_ok_and(|ready| ready.status == 200)
    });
    node
}

#[cfg(target_os = "linux")]
#[test]
fn a_cluster_is_secure_from_its_first_start_and_notices_expiring_users() {
    use crate::cluster::command;
    use crate::http::get;

    let dir = tempfile::tempdir().expect("a directory");
    let [.., high, low] = std::process::id().to_be_bytes();
    let host = format!("127.{high}.{low}.7");
    run_in(dir.path(), &format!("init it's {host} --days 20"), 0);

    let node = start_node(&dir, &format!("it's/nodes/{host}"), &host);
    assert_eq!(get(node.http, "/buckets/b/keys/k").expect("answered").status, 426);

    let as_admin = |line: &str, status| {
        let mut shell = command("sh");
        shell
            .current_dir(dir.path())
            .env("cartwheel", cartwheel().get_program());
        output_of(
            shell.args(["-c", &format!(". \"./it's/login.sh\"; {line}")]),
            status,
        )
    };
    let written = as_admin("\"$cartwheel\" put carts alice milk", 0);
    assert!(written.contains("your certificate expires within"), "{written}");
    node.wait_until_logged("a user's certificate expires soon user=\"admin\"");

    run_in(dir.path(), "cert client shop --ca it's/ca", 0);
    let get_as_shop = "\"$cartwheel\" get carts alice --certificate shop.pem --key shop.key";
    assert!(as_admin(get_as_shop, 1).contains("rejected the certificate's user \"shop\""));
    let add = "\"$cartwheel\" admin security add-user shop --from 127.0.0.0/8 --on default/carts --grant";
    assert!(as_admin(&format!("{add} riak_kv.fly"), 1).contains("the user was not added"));
    as_admin(&format!("{add} riak_kv.get"), 0);
    assert_eq!(as_admin(get_as_shop, 0).trim(), "milk");

    run_in(dir.path(), "cert authority other", 0);
    run_in(dir.path(), "cert client admin --ca other", 0);
    let error = as_admin(
        "\"$cartwheel\" cluster status --certificate admin.pem --key admin.key",
        1,
    );
    assert!(
        error.contains("--certificate") && !error.contains("select a running node"),
        "{error}"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_backup_is_restored_onto_another_machine_without_an_edit() {
    let original = crate::cluster::Cluster::of_size(1, |_| String::new());
    let dir = &original.dir;
    let node = format!("--node http://{}", original.http(0));
    run_in(dir.path(), &format!("put carts alice milk {node}"), 0);
    run_in(dir.path(), &format!("backup create job --keep 1 {node}"), 0);

    let [.., high, low] = std::process::id().to_be_bytes();
    let host = format!("127.{high}.{low}.8");
    let too_many = run_in(dir.path(), "init new a.example b.example --from-backup job", 2);
    assert!(too_many.contains("the backup has 1 member"), "{too_many}");
    let steps = run_in(dir.path(), &format!("init new {host} --from-backup job"), 0);

    let folder = format!("new/nodes/{host}");
    let backup = steps
        .split(' ')
        .find(|word| word.starts_with("job/") && word.ends_with('/'));
    let (_, restore) = steps.split_once("-- cartwheel ").expect("a step");
    let restore = restore.lines().next().expect("a line");
    let restore = restore
        .replace("/var/lib/cartwheel/to-restore", backup.expect("a step copies it"))
        .replace("/etc/cartwheel", &folder);
    let mut command = cartwheel();
    command.current_dir(dir.path()).env("CARTWHEEL_SET_DATA", "data");
    output_of(command.args(restore.split(' ')), 0);

    let _node = start_node(dir, &folder, &host);
    let mut shell = crate::cluster::command("sh");
    shell
        .current_dir(dir.path())
        .env("cartwheel", cartwheel().get_program());
    shell.args(["-c", ". new/login.sh; \"$cartwheel\" get carts alice"]);
    assert_eq!(output_of(&mut shell, 0).trim(), "milk");
}
