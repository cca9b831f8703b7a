//! `cartwheel init` writes the files of a secured cluster, and keeps them up to date.
//!
//! The folder is the only state: its nodes are the folders in `nodes`, and its users the certificates.

mod balancers;
mod certificates;
mod change_ca;
mod changes;
mod host;
mod next_steps;
mod nodes;
mod original;
mod probe;
mod revocation_lists;
mod server_lines;
mod templates;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use cartwheel_cli::files::keep_new_files_private;
use cartwheel_cli::output::{CommandResult, counted, print_success, shell_path, warn};
use cartwheel_core::membership::FOUNDERS_MIN;
use cartwheel_node::Settings;

use self::balancers::Balancer;
use self::certificates::{CA, Signer};
use self::changes::Changes;
use self::host::Host;
use self::nodes::Node;
use self::original::Original;
use super::cert::{AUTHORITY_DAYS, Authority, CERTIFICATE_DAYS};

pub const EXAMPLES: &str = "\
Examples:
  cartwheel init carts n1.example n2.example n3.example    a new cluster
  cartwheel init carts a.new b.new c.new --from-backup DIR the cluster of a backup, on other machines
  cartwheel init carts --join n4.example                   one more node
  cartwheel init carts --replace n2.example n4.example     n4 in place of n2
  cartwheel init carts --remove n4.example                 after n4 has left
  cartwheel init carts --renew                             new certificates for nodes and users
  cartwheel init carts --renew --balancer carts.example    the same, and a load balancer
  cartwheel init carts --change-ca add                     the first step to a new authority

Exit status: 0 if the files were written, 2 if not.";

/// The number of replicas, if there are enough hosts.
const N: usize = 3;
/// Ten for each node of a cluster that has doubled.
const PARTITIONS_PER_HOST: usize = 20;
const PARTITIONS_MIN: usize = 64;

#[derive(clap::Args)]
#[command(group = clap::ArgGroup::new("change").args(["join", "replace", "remove", "renew", "change_ca"]))]
pub struct Args {
    /// Folder for the files. Only you can read them.
    dir: PathBuf,
    /// Host name or IP address of each machine, at which nodes and clients reach it.
    #[arg(value_name = "HOST", required_unless_present_any = ["remove", "renew", "change_ca"])]
    hosts: Vec<Host>,

    /// Name of the cluster. Defaults to the name of DIR.
    #[arg(long, value_name = "NAME", conflicts_with = "change")]
    cluster: Option<String>,
    /// Number of partitions, which can never change. Defaults to enough for twice as many hosts.
    #[arg(long, value_name = "N", conflicts_with = "change")]
    partitions: Option<u32>,
    /// Set up the cluster of this backup again, with its names and sizes, and print how to restore it. Of a folder of
    /// backups, the last is taken.
    #[arg(long, value_name = "BACKUP", conflicts_with_all = ["change", "partitions"])]
    from_backup: Option<PathBuf>,
    /// Host name or IP address of a load balancer, to write its files and add it to the nodes' certificates (can be repeated).
    #[arg(long = "balancer", value_name = "HOST", conflicts_with_all = ["remove", "change_ca"])]
    balancers: Vec<Host>,
    /// Validity of the certificates of nodes and users, in days.
    #[arg(long, default_value_t = CERTIFICATE_DAYS, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,

    /// Write folders for new nodes of the cluster in DIR.
    #[arg(long, help_heading = "An existing cluster")]
    join: bool,
    /// Write the folder for a new node, which replaces this one.
    #[arg(long, value_name = "OLD_HOST", help_heading = "An existing cluster")]
    replace: Option<Host>,
    /// Take a node that has left out of the login, the backup job, Prometheus's targets and the balancers.
    #[arg(
        long,
        value_name = "OLD_HOST",
        conflicts_with = "hosts",
        help_heading = "An existing cluster"
    )]
    remove: Option<Host>,
    /// Renew all certificates in DIR, except the authority's.
    #[arg(long, conflicts_with = "hosts", help_heading = "An existing cluster")]
    renew: bool,
    /// Take one of the three steps that replace the authority. Each prints what to install before the next.
    #[arg(
        long,
        value_name = "STEP",
        conflicts_with = "hosts",
        help_heading = "An existing cluster"
    )]
    change_ca: Option<change_ca::Step>,
}

pub fn run(args: &Args) -> CommandResult {
    keep_new_files_private();
    let next_steps = if let Some(step) = args.change_ca {
        change_ca::run(&args.dir, step, args.days)
    } else if args.renew {
        renew(args)
    } else if args.join || args.replace.is_some() || args.remove.is_some() {
        change_nodes(args)
    } else {
        create(args)
    };
    print_success(&next_steps.map_err(|why| anyhow!("init: {why}"))?)
}

fn create(args: &Args) -> Result<String> {
    let dir = &args.dir;
    host::check_is_not_host(dir, &args.hosts)?;
    check_is_unused(dir)?;
    let original = args.from_backup.as_deref().map(Original::read).transpose()?;
    let cluster = cluster_name(args, original.as_ref())?;
    let mut nodes = nodes::new_nodes(&args.hosts, &[])?;

    let template = if let Some(original) = &original {
        original.rename(&mut nodes)?;
        templates::node_of(&cluster, original)
    } else {
        let enough = (PARTITIONS_PER_HOST * nodes.len())
            .max(PARTITIONS_MIN)
            .next_power_of_two();
        templates::node(
            &cluster,
            args.partitions.unwrap_or(enough as u32),
            nodes.len().min(N),
        )
    };
    Settings::new(toml::from_str(&nodes[0].configuration(&template, &nodes)?)?)?;

    let authority = Authority::generate(AUTHORITY_DAYS)?;
    let signer = Signer::new(
        Authority::of_pair(&authority)?,
        authority.certificate.clone(),
        args.days,
    );
    let mut changes = Changes::new(dir);
    balancers::warn_of_shared_machines(&args.balancers, &nodes);
    let balancers = balancers::at(dir, &args.balancers, &nodes);
    for balancer in &balancers {
        balancer.add_missing(&mut changes, &authority.certificate, &nodes)?;
    }

    changes.add_pair("ca/ca", authority);
    for node in &nodes {
        changes.add(
            node.folder().join("node.toml"),
            node.configuration(&template, &nodes)?,
        );
        changes.add(node.folder().join("security.toml"), templates::SECURITY);
        signer.add_node(&mut changes, node, &balancers::certified_names(&args.balancers))?;
    }

    for (folder, user) in [
        ("admin", "admin"),
        ("backup", "backup"),
        ("prometheus/cartwheel", "prometheus"),
    ] {
        signer.add_user(&mut changes, Path::new(folder), user)?;
    }
    changes.add("backup/backup.env", templates::BACKUP);
    changes.add("prometheus/prometheus.yml", templates::PROMETHEUS);
    changes.add("prometheus/cartwheel/alerts.yaml", templates::ALERTS);
    for (path, text) in templates::lists(dir, &nodes)? {
        changes.add(path, text);
    }
    changes.apply()?;

    if nodes.len() < N {
        let hosts = counted(nodes.len(), "host");
        warn(&format!(
            "with {hosts}, requests fail while one is down; three can do without any one of them"
        ));
    }
    Ok(next_steps::after_create(
        dir,
        &cluster,
        &nodes,
        &balancers,
        original.as_ref(),
    ))
}

fn check_is_unused(dir: &Path) -> Result<()> {
    let path = shell_path(dir);
    if dir.join(nodes::FOLDER).exists() {
        bail!(
            "{path} has a cluster already; to change it, use --join, --replace, --remove, --renew or --change-ca"
        );
    }
    let is_unused = !dir.exists() || dir.read_dir().is_ok_and(|mut entries| entries.next().is_none());
    ensure!(
        is_unused,
        "{path} exists, and is not an empty folder; name a new one"
    );
    Ok(())
}

fn cluster_name(args: &Args, original: Option<&Original>) -> Result<String> {
    let dir = std::path::absolute(&args.dir)?;
    let name = args
        .cluster
        .as_deref()
        .or(original.map(|original| &original.manifest.cluster[..]))
        .or(dir.file_name().and_then(|name| name.to_str()));
    let name = name.context("the folder's name cannot be the cluster's; choose one with --cluster NAME")?;
    if name.trim() != name || name.contains(char::is_control) {
        bail!("the cluster's name {name:?} has control characters or surrounding spaces; use --cluster NAME");
    }
    Ok(name.to_owned())
}

fn change_nodes(args: &Args) -> Result<String> {
    let dir = &args.dir;
    let mut members = nodes::read_all(dir)?;
    if args.replace.is_some() && args.hosts.len() != 1 {
        bail!("--replace takes one new host: cartwheel init DIR --replace OLD_HOST NEW_HOST");
    }
    let mut added = nodes::new_nodes(&args.hosts, &members)?;
    let known = balancers::read_hosts(dir, &members)?;
    balancers::warn_of_shared_machines(&[known, args.balancers.clone()].concat(), &added);

    let mut changes = Changes::new(dir);
    let existing = members.clone();
    let old = args.replace.as_ref().or(args.remove.as_ref());
    let old = old.map(|host| nodes::find(&members, host)).transpose()?.cloned();
    // A replacement has the settings of its predecessor.
    let model = old.clone().unwrap_or_else(|| members[0].clone());
    if let Some(old) = &old {
        changes.remove(old.folder());
        // The only node of a cluster can only be replaced while it runs.
        if members.len() > 1 || added.is_empty() {
            members.retain(|node| node.name != old.name);
        }
    }
    ensure!(!members.is_empty(), "{} is the only node", model.host);

    for node in &mut added {
        node.ports = model.ports;
        add_node(&mut changes, args, node, &model, &members)?;
    }

    let mut relisted = Vec::new();
    if !added.is_empty() {
        relisted = relist_founders(&mut changes, dir, &existing, &added, old.as_ref())?;
    }

    members.retain(|node| old.as_ref().is_none_or(|old| old.name != node.name));
    members.extend_from_slice(&added);
    for (path, text) in templates::lists(dir, &members)? {
        changes.replace(path, text);
    }

    let balancers = known_balancers(args, &existing)?;
    for balancer in &balancers {
        balancer.relist(&mut changes, &existing, &added, old.as_ref())?;
        balancer.add_missing(&mut changes, &read(&dir.join(CA))?, &members)?;
    }
    revocation_lists::keep(&mut changes, &existing, &members)?;
    let previous = changes.apply()?;
    Ok(next_steps::after_change(
        dir,
        &added,
        &relisted,
        old.as_ref(),
        &balancers,
        previous.as_deref(),
    ))
}

/// Returns the balancers that all `nodes` are certified for, and warns of any other in the arguments.
fn known_balancers(args: &Args, nodes: &[Node]) -> Result<Vec<Balancer>> {
    let hosts = balancers::read_hosts(&args.dir, nodes)?;
    for host in args.balancers.iter().filter(|host| !hosts.contains(host)) {
        warn(&format!(
            "only the new nodes' certificates name {host}; to use it, run `cartwheel init {} --renew --balancer {host}`",
            shell_path(&args.dir)
        ));
    }
    Ok(balancers::at(&args.dir, &hosts, nodes))
}

/// Lists all nodes in the configuration of each founder whose list is too short for the cluster to grow.
/// Returns these nodes with their new files.
fn relist_founders(
    changes: &mut Changes,
    dir: &Path,
    existing: &[Node],
    added: &[Node],
    old: Option<&Node>,
) -> Result<Vec<(Node, PathBuf)>> {
    let members = [existing, added].concat();
    let mut relisted = Vec::new();
    for node in existing {
        let mut path = node.folder().join("node.toml");
        let file = Settings::load(&dir.join(&path))?.file;
        if !file.is_founder() || file.members.len() >= FOUNDERS_MIN {
            continue;
        }

        let text = nodes::with_members(&read(&dir.join(&path))?, &members)?;
        // Its folder is moved away, but it must still hand over its data.
        if old.is_some_and(|old| old.name == node.name) {
            path = Path::new("leaving").join(format!("{}.toml", node.host));
        }
        changes.replace(&path, text);
        relisted.push((node.clone(), path));
    }
    Ok(relisted)
}

/// Adds the folder of a node that contacts `members` to join. It gets the settings and users of `model`, which
/// may have been edited.
fn add_node(changes: &mut Changes, args: &Args, node: &Node, model: &Node, members: &[Node]) -> Result<()> {
    certificates::check_authority(&args.dir, members)?;
    let folder = args.dir.join(model.folder());
    let template = read(&folder.join("node.toml"))?;
    changes.add(
        node.folder().join("node.toml"),
        node.configuration(&template, members)?,
    );
    changes.add(
        node.folder().join("security.toml"),
        read(&folder.join("security.toml"))?,
    );

    let mut shared = certificates::shared_hosts(&args.dir, model)?;
    shared.extend(balancers::certified_names(&args.balancers));
    Signer::open(&args.dir, args.days)?.add_node(changes, node, &shared)
}

fn renew(args: &Args) -> Result<String> {
    let dir = &args.dir;
    let nodes = nodes::read_all(dir)?;
    certificates::check_authority(dir, &nodes)?;
    balancers::warn_of_shared_machines(&args.balancers, &nodes);
    let hosts = [balancers::read_hosts(dir, &nodes)?, args.balancers.clone()].concat();

    let mut changes = Changes::new(dir);
    let renewed =
        Signer::open(dir, args.days)?.renew_all(&mut changes, &nodes, &balancers::certified_names(&hosts))?;
    let mut new_balancers = Vec::new();
    for balancer in balancers::at(dir, &hosts, &nodes) {
        if balancer.add_missing(&mut changes, &read(&dir.join(CA))?, &nodes)? {
            new_balancers.push(balancer);
        }
    }

    revocation_lists::keep(&mut changes, &nodes, &nodes)?;
    let previous = changes.apply()?;
    Ok(next_steps::after_renewal(
        dir,
        &nodes,
        &renewed,
        &new_balancers,
        previous.as_deref(),
    ))
}

fn read(path: &Path) -> Result<String> {
    cartwheel_node::bounded_file::read_to_string(path)
        .map_err(|error| anyhow!("{}: cannot be read: {error}", path.display()))
}
