//! `cartwheel init --change-ca` replaces the authority in three steps, so that at every moment each party
//! trusts the certificates of all others.
//!
//! Two files record the progress. `ca/old.pem` has the outgoing authority from the first step to the last,
//! and `ca/next.key` the new one's key until it signs.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use cartwheel_cli::output::shell_path;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use super::balancers::{self, Balancer};
use super::certificates::{self, CA, CA_KEY, Signer};
use super::changes::Changes;
use super::nodes::{self, Node};
use super::{next_steps, probe, read, revocation_lists};
use crate::operate::cert::{AUTHORITY_DAYS, Authority, Pair};

const OLD: &str = "ca/old.pem";
const NEXT_KEY: &str = "ca/next.key";
/// Where the printed commands put the CA files and the certificates of the backup job and of Prometheus.
const JOBS_CA: [&str; 2] = ["/etc/cartwheel/ca.pem", "/etc/prometheus/cartwheel/ca.pem"];
const JOBS_CERTIFICATES: [&str; 2] = [
    "/etc/cartwheel/backup.pem",
    "/etc/prometheus/cartwheel/prometheus.pem",
];
const PEM_END: &str = "-----END CERTIFICATE-----";

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Step {
    /// Create a new authority, and trust both.
    Add,
    /// Replace all certificates by ones from the new authority.
    Switch,
    /// Stop trusting the old authority.
    Drop,
}

struct Change<'a> {
    dir: &'a Path,
    nodes: Vec<Node>,
    /// The text of `ca/ca.pem` before this step.
    ca: String,
    days: u32,
    changes: Changes,
}

pub fn run(dir: &Path, step: Step, days: u32) -> Result<String> {
    let nodes = nodes::read_all(dir)?;
    certificates::check_authority(dir, &nodes)?;
    let balancers: Vec<Balancer> = balancers::at(dir, &balancers::read_hosts(dir, &nodes)?, &nodes);
    let mut change = Change {
        dir,
        nodes,
        ca: read(&dir.join(CA))?,
        days,
        changes: Changes::new(dir),
    };

    let last = if dir.join(NEXT_KEY).exists() {
        Step::Add
    } else if dir.join(OLD).exists() {
        Step::Switch
    } else {
        Step::Drop
    };
    let command = format!("cartwheel init {} --change-ca", shell_path(dir));
    let ca = match (last, step) {
        (Step::Drop, Step::Add) => change.add()?,
        (Step::Add, Step::Switch) => change.switch()?,
        (Step::Switch, Step::Drop) => change.drop_old()?,
        (Step::Add, Step::Add) | (Step::Switch, Step::Switch) | (Step::Drop, Step::Drop) => change.ca.clone(),
        (Step::Drop, Step::Switch) => bail!("there is no new authority; begin with `{command} add`"),
        (Step::Add, Step::Drop) => {
            bail!("the certificates are still from the old authority; first run `{command} switch`")
        }
        (Step::Switch, Step::Add) => bail!("a change is under way; finish it with `{command} drop`"),
    };

    for balancer in &balancers {
        balancer.add_missing(&mut change.changes, &ca, &change.nodes)?;
    }
    revocation_lists::keep(&mut change.changes, &change.nodes, &change.nodes)?;
    let previous = change.changes.apply()?;
    Ok(next_steps::after_ca_step(
        dir,
        step,
        &change.nodes,
        &balancers,
        &certificates::find_all(dir)?,
        previous.as_deref(),
    ))
}

/// Each step returns the new text of `ca/ca.pem`.
impl Change<'_> {
    fn add(&mut self) -> Result<String> {
        let Pair { certificate, key } = Authority::generate(AUTHORITY_DAYS)?;
        let with_new = |text: &str| format!("{}\n{certificate}", text.trim_end());
        for (path, text) in self.copies(&self.ca)? {
            self.changes.replace(path, with_new(&text));
        }

        self.changes.add(OLD, &self.ca);
        self.changes.add(NEXT_KEY, key);
        Ok(with_new(&self.ca))
    }

    fn switch(&mut self) -> Result<String> {
        let new = Pair {
            certificate: self.ca.clone(),
            key: read(&self.dir.join(NEXT_KEY))?,
        };
        let authority = Authority::of_pair(&new)?;
        let mut outdated = self.find_outdated_nodes(&self.ca, &authority)?;

        let old = read(&self.dir.join(OLD))?;
        let lacks_new = |text: String| overlap(&text, &old) && !overlap(&without(&text, &old), &self.ca);
        for file in JOBS_CA {
            if read(Path::new(file)).is_ok_and(lacks_new) {
                outdated.push(file.to_owned());
            }
        }
        self.check_is_installed(&outdated, "add")?;

        Signer::new(authority, new.certificate, self.days).renew_all(&mut self.changes, &self.nodes, &[])?;
        self.changes.replace(CA_KEY, new.key);
        self.changes.remove(NEXT_KEY);
        Ok(self.ca.clone())
    }

    fn drop_old(&mut self) -> Result<String> {
        let old = read(&self.dir.join(OLD))?;
        for certificate in certificates::find_all(self.dir)? {
            let path = self.dir.join(certificate);
            ensure!(
                !certificates::is_issued(&path, &old)?,
                "{} is from the old authority; run `cartwheel init {} --renew`, and install the files",
                shell_path(&path),
                shell_path(self.dir)
            );
        }

        let new = without(&self.ca, &old);
        let mut outdated = self.find_outdated_nodes(&new, &Authority::open(&self.dir.join("ca"))?)?;
        for file in JOBS_CERTIFICATES {
            if certificates::is_issued(Path::new(file), &old).unwrap_or(false) {
                outdated.push(file.to_owned());
            }
        }
        self.check_is_installed(&outdated, "switch")?;

        for (path, text) in self.copies(&old)? {
            self.changes.replace(path, without(&text, &old));
        }
        self.changes.remove(OLD);
        Ok(new)
    }

    fn find_outdated_nodes(&self, trusted: &str, new: &Authority) -> Result<Vec<String>> {
        probe::find_outdated(&self.nodes, trusted, &new.sign("admin", None, self.days)?)
    }

    /// Fails if any host or file is `outdated`, which means that it has missed the `last` step.
    fn check_is_installed(&self, outdated: &[String], last: &str) -> Result<()> {
        ensure!(
            outdated.is_empty(),
            "nothing was changed, because the files of the last step are not in use at {}; \
             `cartwheel init {} --change-ca {last}` prints the commands that install them",
            outdated.join(", "),
            shell_path(self.dir)
        );
        Ok(())
    }

    /// Returns the path and the text of each CA file that has one of the `authorities`. It may have others too.
    fn copies(&self, authorities: &str) -> Result<Vec<(PathBuf, String)>> {
        let mut copies = Vec::new();
        for path in certificates::find_files(self.dir, Path::new(""))? {
            if path.ends_with("ca.pem") || path.ends_with(balancers::CA_FILE) {
                let text = read(&self.dir.join(&path))?;
                if overlap(&text, authorities) {
                    copies.push((path, text));
                }
            }
        }
        Ok(copies)
    }
}

/// Returns whether two texts in PEM format have a certificate in common.
fn overlap(one: &str, other: &str) -> bool {
    let parse = |text: &str| Vec::from_iter(CertificateDer::pem_slice_iter(text.as_bytes()).flatten());
    let others = parse(other);
    parse(one).iter().any(|certificate| others.contains(certificate))
}

fn without(text: &str, unwanted: &str) -> String {
    let kept: String = text
        .split_inclusive(PEM_END)
        .filter(|block| !overlap(block, unwanted))
        .collect();
    kept.trim_start().to_owned()
}
