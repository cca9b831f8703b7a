//! Where a published result comes from.

use std::path::Path;

use crate::output::quoted;

/// Returns the command line of this process. Absolute paths are cut to their file names, because they would
/// tell readers about the user's machine.
pub fn command() -> String {
    let mut command = String::from("cartwheel");
    for argument in std::env::args_os().skip(1) {
        let argument = argument.to_string_lossy();
        let (option, value) = argument.split_at(argument.find("=/").map_or(0, |index| index + 1));
        let path = Path::new(value);
        let word = match path.file_name() {
            Some(name) if path.is_absolute() => format!("{option}{}", name.display()),
            _ => argument.to_string(),
        };

        let is_plain = word
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "_-.,=:/".contains(letter));
        command.push(' ');
        command += &if is_plain && !word.is_empty() {
            word
        } else {
            quoted(word)
        };
    }
    command
}

pub fn build_and_command() -> String {
    format!("build {}: {}", cartwheel_sim::BUILD, command())
}
