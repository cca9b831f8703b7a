//! Records which build wrote a scenario file, and the digest of its run. A seed reproduces its run only in
//! the same build.
//!
//! The origin is stored as a comment, so every release can read the file, and files written by a55af26b have
//! an origin too.

use crate::BUILD;

pub(crate) const WRITTEN_BY: &str = "Written by cartwheel ";
pub(crate) const WITH_DIGEST: &str = ", with the trace digest ";
pub(crate) const WITH_FLAW: &str = " --flaw ";

/// The comment written by releases before a55af26b, which does not identify a build.
const REPLAY: &str = "Replay: cartwheel sim run ";

/// The build and run that a scenario file was saved from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    version: Option<String>,
    commit: Option<String>,
    pub(crate) digest: Option<String>,
    pub(crate) flaw: Option<String>,
    pub(crate) seed: u64,
}

impl Origin {
    /// Returns the planted bug under which the file was written.
    pub fn flaw(&self) -> Option<&str> {
        self.flaw.as_deref()
    }

    /// Extracts the origin from a file's comments. `seed` is the file's seed.
    pub(crate) fn read(text: &str, seed: u64) -> Option<Self> {
        let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
        let comments: Vec<&str> = lines
            .filter_map(|line| Some(line.strip_prefix('#')?.trim_start()))
            .collect();
        let written = comments.iter().find_map(|line| line.strip_prefix(WRITTEN_BY));
        let replay = comments.iter().find_map(|line| line.strip_prefix(REPLAY));
        if written.is_none() && replay.is_none() {
            return None;
        }

        let after = |mark| {
            [written, replay]
                .into_iter()
                .flatten()
                .find_map(|line| word(line.split_once(mark)?.1))
        };
        let (version, commit) = written.map(build).unwrap_or_default();
        Some(Self {
            version,
            commit,
            digest: after(WITH_DIGEST),
            flaw: after(WITH_FLAW),
            seed,
        })
    }

    /// If a different build wrote the file, returns a message that says so and explains how to install that
    /// build.
    pub fn other_build(&self) -> Option<String> {
        let caveat = format!("this is {BUILD}, and a seed may give a different run in a different build");
        let Some(version) = &self.version else {
            return Some(format!("a release before a55af26b wrote the file; {caveat}"));
        };
        let (own_version, own_commit) = build(BUILD);
        if self.version == own_version && self.commit == own_commit {
            return None;
        }

        let (name, install) = match &self.commit {
            Some(commit) if commit.contains("+uncommitted") => (
                format!("{version} ({commit})"),
                "that build had uncommitted changes, so only its author can make it again".into(),
            ),
            Some(commit) => (
                format!("{version} ({commit})"),
                format!(
                    "in a clone of Cartwheel, this installs that build:\n\
                     cargo install --locked --git \"file://$PWD\" --rev {commit} cartwheel"
                ),
            ),
            None => (
                version.clone(),
                format!(
                    "that build recorded no commit; in a clone of Cartwheel, look for one whose \
                     Cargo.toml has the version {version}"
                ),
            ),
        };
        Some(format!("cartwheel {name} wrote the file; {caveat}\n{install}"))
    }
}

/// Returns the version and commit at the start of `text`.
fn build(text: &str) -> (Option<String>, Option<String>) {
    (word(text), text.split_once(" (").and_then(|(_, rest)| word(rest)))
}

/// Returns the first word of `text`. It may end up in a shell command, so it never contains shell
/// metacharacters.
fn word(text: &str) -> Option<String> {
    let end = text
        .find(|letter: char| !letter.is_ascii_alphanumeric() && !".-+".contains(letter))
        .unwrap_or(text.len());
    let word = text[..end].trim_matches(['.', '-']);
    (!word.is_empty()).then(|| word.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Report;

    fn report(digest: &str, flaw: Option<&str>) -> Report {
        Report {
            seed: 7,
            trace_digest: digest.into(),
            flaw: flaw.map(Into::into),
            ..Report::default()
        }
    }

    #[test]
    fn a_file_of_this_build_is_compared_only_with_its_own_seed_and_planted_bug() {
        let recorded = report("ab12", Some("reap-on-quorum"));
        let text = format!(
            "\u{feff}# A write is lost.\r\n# {}\r\n\r\nname = 'a'",
            Origin::comment(&recorded)
        );
        let origin = Origin::read(&text, 7).unwrap();
        assert_eq!((origin.other_build(), origin.compare(&recorded)), (None, None));
        assert_eq!(origin.compare(&report("cd34", None)), None);
        assert_eq!(
            origin.compare(&Report {
                seed: 8,
                ..report("cd34", Some("reap-on-quorum"))
            }),
            None
        );
        let changed = origin.compare(&report("cd34", Some("reap-on-quorum"))).unwrap();
        assert!(
            changed.contains("DIFFERS") && changed.contains("ab12; if you have changed"),
            "{changed}"
        );
    }

    #[test]
    fn the_origin_is_read_from_the_files_of_all_releases() {
        let other = |head: &str| Origin::read(head, 7).and_then(|origin| origin.other_build());
        let shrunk =
            other("# Written by cartwheel 0.1.0 (a55af26b12).\n# Replay: cartwheel sim run a.toml").unwrap();
        assert!(
            shrunk.ends_with("\ncargo install --locked --git \"file://$PWD\" --rev a55af26b12 cartwheel")
        );
        assert!(
            other("# Lost.\n# Replay: cartwheel sim run a.toml")
                .unwrap()
                .starts_with("a release before")
        );
        assert!(
            other("# Written by cartwheel 0.0.9.")
                .unwrap()
                .ends_with("has the version 0.0.9")
        );
        assert!(
            other("# Written by cartwheel 0.1.0 (ab;rm x).")
                .unwrap()
                .ends_with("--rev ab cartwheel")
        );
        assert_eq!(other("name = 'Written by cartwheel 0.0.9.'"), None);
        let saved = Origin::read(
            "# Written by cartwheel 0.1.0 (a55af26b12), with the trace digest ab12.",
            7,
        )
        .unwrap();
        assert!(
            saved
                .compare(&report("cd34", None))
                .unwrap()
                .ends_with("whose trace digest is ab12")
        );
    }
}
