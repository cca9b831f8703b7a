//! Commands that messages advise, in a form that can be pasted into the same shell.

use std::ffi::OsString;

use cartwheel_cli::output::quoted;

const CONNECTION_OPTIONS: [&str; 5] = ["--node", "--ca", "--user", "--certificate", "--key"];

/// Returns `cartwheel WORDS` with the connection options of the running command. Without them, it could go to
/// another cluster.
pub fn next_command(words: &str) -> String {
    format!("cartwheel {words}{}", connection_options(std::env::args_os()))
}

fn connection_options(arguments: impl Iterator<Item = OsString>) -> String {
    let mut options = String::new();
    let mut is_value = false;
    for argument in arguments.take_while(|argument| argument != "--") {
        let text = argument.to_string_lossy();
        let name = text.split('=').next().unwrap_or_default();
        if is_value || CONNECTION_OPTIONS.contains(&name) {
            options += &format!(" {}", quoted(&argument));
        }
        is_value = CONNECTION_OPTIONS.contains(&&*text);
    }
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_connection_options_are_repeated() {
        let typed = [
            "--node=a:1,b:2",
            "--key-column",
            "id",
            "--ca",
            "my ca.pem",
            "--",
            "--user",
            "x",
        ];
        let options = connection_options(typed.map(OsString::from).into_iter());
        assert_eq!(
            shlex::split(&options).unwrap(),
            ["--node=a:1,b:2", "--ca", "my ca.pem"]
        );
    }
}
