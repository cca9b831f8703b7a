//! Carries the revocation lists that operators have appended on the nodes over to the folder's CA files, which
//! would otherwise replace them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cartwheel_cli::output::warn;
use pem::{EncodeConfig, LineEnding, Pem};

use super::certificates::CA;
use super::changes::Changes;
use super::nodes::Node;
use super::{probe, read};
use crate::operate::cert::Authority;

const LIST: &str = "X509 CRL";
/// It is installed at the same path as a node's, perhaps on the same machine.
const OF_BACKUP_JOB: &str = "backup/ca.pem";

/// Adds the lists of the `running` nodes to the CA files of the `members` and of the backup job.
pub fn keep(changes: &mut Changes, running: &[Node], members: &[Node]) -> Result<()> {
    let dir = changes.dir().to_owned();
    let mut known = fetch(&dir, running)?;
    let paths = members.iter().map(|node| node.folder().join("ca.pem"));
    let paths: Vec<PathBuf> = paths.chain([OF_BACKUP_JOB.into()]).collect();
    for path in &paths {
        known.extend(
            read(&dir.join(path))
                .map(|text| blocks(&text))
                .unwrap_or_default(),
        );
    }

    for path in paths {
        let Some(text) = changes.new_text(&path).or_else(|| read(&dir.join(&path)).ok()) else {
            continue;
        };
        let before = blocks(&text);
        let after = with_lists(&before, &known);
        if after != before {
            let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
            changes.replace(path, pem::encode_many_config(&after, config));
        }
    }
    Ok(())
}

/// Returns the authorities and the lists that the nodes use.
fn fetch(dir: &Path, nodes: &[Node]) -> Result<Vec<Pem>> {
    let login = Authority::open(&dir.join("ca"))?.sign("admin", None, 1)?;
    let answers = probe::authorities(nodes, &read(&dir.join(CA))?, &login)?;
    if let Some(Err(error)) = answers.first()
        && answers.iter().all(Result::is_err)
    {
        warn(&format!(
            "no node has said which revocation lists it uses ({}: {error}). If you have appended any to its ca.pem, \
             append them to each ca.pem below nodes and backup too",
            nodes[0].host
        ));
    }

    let items = answers
        .into_iter()
        .flatten()
        .flat_map(|found| [found.certificates, found.revocation_lists].concat());
    Ok(items.flat_map(|text| blocks(&text)).collect())
}

/// Adds the `known` lists to `file`, and removes those of the `known` authorities that it no longer has.
fn with_lists(file: &[Pem], known: &[Pem]) -> Vec<Pem> {
    let dropped = &subjects(known) - &subjects(file);
    let is_dropped = |block: &Pem| {
        x509_parser::parse_x509_crl(block.contents())
            .is_ok_and(|(_, list)| dropped.contains(list.issuer().as_raw()))
    };

    let mut blocks = file.to_vec();
    for list in known.iter().filter(|block| block.tag() == LIST) {
        if !blocks.contains(list) {
            blocks.push(list.clone());
        }
    }
    blocks.retain(|block| !is_dropped(block));
    blocks
}

fn subjects(blocks: &[Pem]) -> BTreeSet<Vec<u8>> {
    let certificates = blocks
        .iter()
        .flat_map(|block| x509_parser::parse_x509_certificate(block.contents()));
    certificates
        .map(|(_, certificate)| certificate.subject().as_raw().to_vec())
        .collect()
}

fn blocks(text: &str) -> Vec<Pem> {
    pem::parse_many(text).unwrap_or_default()
}
