//! Terminal output. Results go to standard output, errors and progress to standard error.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::fmt::Display;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::OnceLock;

use anyhow::Result;
pub use cartwheel_sim::words::counted;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;
use tracing::Level;

use crate::journal;

/// The exit status for bad input, and for nodes and clusters that could not be started.
pub const BAD_INPUT: u8 = 2;

/// The exit status of a command, or a one-line error that the caller reports with [`BAD_INPUT`].
///
/// Only an error's own message is printed, because many of our errors already quote their source. So wrap an
/// error with `anyhow!("what failed: {error}")`, and use `context` only on an `Option`.
pub type CommandResult = Result<ExitCode>;

/// The first error that occurred while printing a result.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Prints a result. If that fails, [`unwritten_result`] returns the error at the end of the command.
pub fn print_line(message: &impl Display) {
    // A broken pipe only means that the reader has seen enough (`| head`).
    if let Err(error) = writeln!(io::stdout().lock(), "{}", as_text(message))
        && error.kind() != ErrorKind::BrokenPipe
    {
        _ = WRITE_ERROR.set(error);
    }
}

/// Escapes control characters, so that a name cannot inject terminal escape sequences. Newlines and tabs are
/// kept. JSON and TOML use the same escapes, so their meaning is unchanged.
pub fn as_text(message: &impl Display) -> String {
    let mut text = String::new();
    for letter in message.to_string().replace("\r\n", "\n").chars() {
        if letter.is_control() && !matches!(letter, '\n' | '\t') {
            text += &format!("\\u{:04x}", u32::from(letter));
        } else {
            text.push(letter);
        }
    }
    text
}

/// Returns an error if a part of the result could not be written, for example because the disk is full.
pub fn unwritten_result() -> Option<String> {
    WRITE_ERROR
        .get()
        .map(|error| format!("the result could not be written to standard output: {error}"))
}

pub fn print_success(result: &impl Display) -> Result<ExitCode> {
    print_line(result);
    Ok(ExitCode::SUCCESS)
}

pub fn print_report(report: &(impl Display + Serialize), json: bool) {
    if json {
        print_line(&to_json(report));
    } else {
        print_line(report);
    }
}

pub fn print_result<T: Serialize>(
    json: bool,
    result: &T,
    show: impl FnOnce(&T) -> String,
) -> Result<ExitCode> {
    print_json_or(json, result, show);
    Ok(ExitCode::SUCCESS)
}

/// Like [`print_result`], for a command whose exit status depends on the result.
pub fn print_json_or<T: Serialize>(json: bool, result: &T, show: impl FnOnce(&T) -> String) {
    print_line(&if json { to_json(result) } else { show(result) });
}

pub fn to_json(report: &impl Serialize) -> String {
    serde_json::to_string_pretty(report).expect("reports serialize to JSON")
}

pub fn success_if(has_succeeded: bool) -> ExitCode {
    if has_succeeded {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

pub fn print_error(message: &impl Display) {
    print_problem(Level::ERROR, &format!("cartwheel: {message}"));
}

pub fn report_bad_input(message: &impl Display) -> ExitCode {
    print_error(message);
    ExitCode::from(BAD_INPUT)
}

/// Prints the reason to standard output, as `riak admin` does.
pub fn print_refusal(why: &str) -> Result<ExitCode> {
    print_line(&why);
    Ok(ExitCode::FAILURE)
}

pub fn report_failure(message: &impl Display) -> ExitCode {
    print_error(message);
    ExitCode::FAILURE
}

/// Formats `path` as a command argument that can be pasted into a shell.
pub fn shell_path(path: &Path) -> String {
    let bytes = path.as_os_str().as_encoded_bytes();
    // Without a directory, `-x.toml` would be an option.
    if bytes.starts_with(b"-") {
        return shell_path(&Path::new(".").join(path));
    }
    if path.to_str().is_some_and(|text| !text.contains(char::is_control)) {
        return quoted(path);
    }

    // Terminals and comments cannot hold these bytes, and not every shell has `$'...'`.
    let mut escaped = String::new();
    for &byte in bytes {
        if byte.is_ascii_alphanumeric() || b" -./_".contains(&byte) {
            escaped.push(byte.into());
        } else {
            escaped += &format!("\\{byte:03o}");
        }
    }
    format!("\"$(printf '{escaped}')\"")
}

/// Quotes `word` for pasting into a shell.
pub fn quoted(word: impl AsRef<OsStr>) -> String {
    let word = word.as_ref().to_string_lossy();
    // Only a NUL character cannot be quoted, and neither paths nor arguments contain one.
    shlex::try_quote(&word)
        .unwrap_or(Cow::Borrowed(&word))
        .into_owned()
}

pub fn print_progress(message: &impl Display) {
    let _ignored = writeln!(io::stderr().lock(), "{}", as_text(message));
}

pub fn warn(message: &impl Display) {
    print_problem(Level::WARN, &format!("cartwheel: warning: {message}"));
}

fn print_problem(level: Level, text: &str) {
    if journal::is_connected() {
        print_progress(&journal::with_priority(level, text));
    } else {
        print_progress(&text);
    }
}

pub fn progress_bar(length: Option<u64>, template: &str) -> ProgressBar {
    let style =
        ProgressStyle::with_template(&fitted(template)).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr()).with_style(style)
}

/// Makes the bar, or else the message, take the width that the terminal has left. indicatif allows only one
/// such element per line.
fn fitted(template: &str) -> String {
    if let Some((before, rest)) = template.split_once("{bar:")
        && let Some((_, after)) = rest.split_once('}')
    {
        format!("{before}{{wide_bar}}{after}")
    } else if template.contains("{wide_") {
        template.to_owned()
    } else {
        template.replace("{msg}", "{wide_msg}")
    }
}

/// Returns a spinner that shows `template` and the elapsed time until it is dropped.
pub fn spinner(template: &str) -> ProgressBar {
    let bar = progress_bar(None, &format!("{{spinner}} {template} ({{elapsed}})"));
    bar.enable_steady_tick(std::time::Duration::from_millis(200));
    bar
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_quoted_word_as_a_single_one() {
        assert_eq!(quoted("carts/n1/node.toml"), "carts/n1/node.toml");
        for word in ["my carts/node.toml", "#1", "it's $HOME", "http://[::1]:8098", ""] {
            let line = format!("serve --config {}", quoted(word));
            assert_eq!(
                shlex::split(&line).expect("closed quotes"),
                ["serve", "--config", word],
                "{line}"
            );
        }
        assert_eq!(shell_path(Path::new("-x")), "./-x");
    }

    #[test]
    fn control_characters_are_escaped_and_json_keeps_its_meaning() {
        let name = "ä\x1b[2J\u{9b}\r.\n";
        assert_eq!(as_text(&name), "ä\\u001b[2J\\u009b\\u000d.\n");
        assert_eq!(
            serde_json::from_str::<String>(&as_text(&to_json(&name))).expect("JSON"),
            name
        );
    }

    #[test]
    fn one_element_of_a_progress_bar_adapts_to_the_terminal() {
        for template in ["{bar:30} {pos}, {msg}", "{wide_bar} {pos}, {msg}"] {
            assert_eq!(fitted(template), "{wide_bar} {pos}, {msg}");
        }
        assert_eq!(fitted("{spinner} {msg}"), "{spinner} {wide_msg}");
    }
}
