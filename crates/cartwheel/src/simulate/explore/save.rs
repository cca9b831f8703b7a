//! Saves a changed run as a scenario file.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::Result;
use cartwheel_explorer::WhatIf;
use serde_json::{Value, json};

use crate::common::files::{cannot_write, name_of_run};
use crate::common::output::{print_line, shell_path};
use crate::simulate::rerun;

/// Writes a new file in `directory`, and returns the response for the page.
pub fn save(mut what_if: WhatIf, directory: &Path) -> Result<Value> {
    std::fs::create_dir_all(directory).map_err(|error| cannot_write(directory, &error))?;
    let stem = name_of_run(&what_if.report.scenario, what_if.report.seed);
    let create = |number: u32| {
        let name = format!("{stem}-what-if-{number}");
        let path = directory.join(format!("{name}.toml"));
        match File::create_new(&path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => None,
            file => Some((name, path, file)),
        }
    };
    let (name, path, file) = (1..).find_map(create).expect("some number is free");
    what_if.scenario.name = name;
    let replay = what_if.replay_command(&shell_path(&path));
    let text = what_if.to_file(&replay);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| cannot_write(&path, &error))?;
    rerun::check(&path, &text, &what_if.scenario, &what_if.report);
    print_line(&format!("saved         {replay}"));
    Ok(json!({ "file": path.display().to_string(), "replay": replay }))
}
