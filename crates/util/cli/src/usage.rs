//! Command-line usage errors: tips are added, and secrets removed.

use std::error::Error as _;
use std::num::{IntErrorKind, ParseIntError};

use clap::Command;
use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

use crate::output::quoted;

/// The variable that names the nodes to connect to. It can contain a password by mistake.
pub const NODE_VARIABLE: &str = "CARTWHEEL_NODE";

/// Prints an `error` of the command `root`, or the help that was asked for, and ends the process.
pub fn exit(error: Error, root: &Command) -> ! {
    without_secrets(with_best_tip(error, root)).exit()
}

pub fn with_tip(mut error: Error, tip: impl Into<StyledStr>) -> Error {
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

/// Adds a tip to `error`, unless the best advice is to read the help.
fn with_best_tip(mut error: Error, root: &Command) -> Error {
    if let Some(command) = intended_command(&error, root) {
        error.remove(ContextKind::SuggestedSubcommand);
        return with_tip(error, format!("try `cartwheel {command}`"));
    }
    match tip(&error) {
        Some(tip) => with_tip(error, tip),
        None => error,
    }
}

/// Hides the words that `error` quotes, if they may be part of a password or a key.
fn without_secrets(mut error: Error) -> Error {
    let words = std::env::args_os().skip(1).chain(std::env::var_os(NODE_VARIABLE));
    let words: Vec<String> = words.map(|word| word.to_string_lossy().into_owned()).collect();

    let kind = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    let Some(ContextValue::String(quoted)) = error.get(kind) else {
        return error;
    };

    // A stray word in a security command is often a password.
    let is_stray = error.kind() == ErrorKind::UnknownArgument
        && !quoted.starts_with('-')
        && words.iter().any(|word| word == "security");
    let is_secret = !quoted.is_empty()
        && words
            .iter()
            .any(|word| secret_part(word).contains(quoted.as_str()));
    if is_stray || is_secret {
        error.insert(kind, ContextValue::String("...".to_owned()));
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Returns `word`, without the name of its option, if it has a password or a key. Otherwise returns nothing.
fn secret_part(word: &str) -> &str {
    let has_credentials = word
        .rsplit_once('@')
        .is_some_and(|(before, _)| before.contains(':'));
    if !has_credentials && !word.to_ascii_lowercase().contains("password=") && !word.contains("PRIVATE KEY") {
        return "";
    }
    match word.split_once('=') {
        Some((option, value)) if option.starts_with("--") && !option.contains(' ') => value,
        _ => word,
    }
}

/// Guesses what was meant by an unknown subcommand.
fn intended_command(error: &Error, root: &Command) -> Option<String> {
    if error.kind() != ErrorKind::InvalidSubcommand {
        return None;
    }
    let ContextValue::String(word) = error.get(ContextKind::InvalidSubcommand)? else {
        return None;
    };

    let parent = std::env::args_os().nth(1)?;
    let is_file = word.contains(['.', '/']);
    let is_argument = is_file || word.contains('-') || error.get(ContextKind::SuggestedSubcommand).is_none();
    match parent.to_str()? {
        "sim" if is_argument => Some(format!("sim run {}", quoted(word))),
        "config" if is_file => Some(format!("config check {}", quoted(word))),
        "backup" if word == "restore" => Some("restore BACKUP --config FILE".to_owned()),
        "backup" if word == "check" => Some("backup verify DIR".to_owned()),
        "backup" if ["delete", "remove", "rm"].contains(&word.as_str()) => Some("backup --help".to_owned()),
        "backup" if is_argument => Some("backup create DIR".to_owned()),
        "version" => Some("--version".to_owned()),
        "run" => Some("sim run SCENARIO".to_owned()),
        "set" => Some("put BUCKET KEY VALUE".to_owned()),
        "start" => Some("dev".to_owned()),
        first if first == word => {
            let group = group_with_subcommand(root, word)?;
            Some(format!("{group} {word}"))
        }
        _ => None,
    }
}

fn group_with_subcommand(root: &Command, name: &str) -> Option<&'static str> {
    ["sim", "cluster", "config", "admin", "backup"]
        .into_iter()
        .find(|group| {
            root.find_subcommand(group)
                .is_some_and(|group| group.find_subcommand(name).is_some())
        })
}

fn tip(error: &Error) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::MissingRequiredArgument => {
            let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg) else {
                return None;
            };
            let lacks_scenario = missing.iter().any(|argument| argument.starts_with("<SCENARIO"));
            lacks_scenario
                .then_some("for example shopping-cart; `cartwheel sim list` shows all built-in scenarios")
        }
        ErrorKind::ValueValidation => {
            let number = error.source()?.downcast_ref::<ParseIntError>()?;
            matches!(number.kind(), IntErrorKind::InvalidDigit | IntErrorKind::Empty)
                .then_some("use an integer, such as 42")
        }
        _ => None,
    }
}
