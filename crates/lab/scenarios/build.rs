//! Embeds the files in `sim-scenarios` in the crate. The directory is a symlink, so that the package includes
//! the scenarios.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ScenarioFile {
    folder: String,
    name: String,
    path: PathBuf,
}

/// Generates an expression listing all scenarios, for `src/lib.rs` to include.
fn main() -> io::Result<()> {
    // In a checkout without symbolic links, the link is an ordinary file.
    let link = Path::new("sim-scenarios");
    let directory = if link.is_dir() {
        link
    } else {
        Path::new("../../../sim-scenarios")
    };
    let directory = directory.canonicalize()?;
    println!("cargo::rerun-if-changed={}", directory.display());

    let mut files = Vec::new();
    find(&directory, "", &mut files)?;
    files.sort();

    let mut code = String::from("&[\n");
    for ScenarioFile { folder, name, path } in files {
        code += &format!(
            "BuiltInScenario {{ folder: {folder:?}, name: {name:?}, text: include_str!({path:?}) }},\n"
        );
    }
    code += "]\n";
    fs::write(
        Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("scenarios.rs"),
        code,
    )
}

fn find(directory: &Path, folder: &str, files: &mut Vec<ScenarioFile>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        if path.is_dir() {
            find(&path, &name, files)?;
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            let folder = folder.to_owned();
            files.push(ScenarioFile { folder, name, path });
        }
    }
    Ok(())
}
