//! The command that replays a failure. Its paths are relative, so that it also works in another checkout.

use std::path::{Path, PathBuf};

use super::{REPLAY, Settings, saved};

/// Returns the shell command that replays a file, or a seed in its place.
pub fn text(settings: &Settings, replay: &Path) -> String {
    let quoted = |word: &str| shlex::try_quote(word).map_or_else(|_| word.into(), String::from);
    let mut words = vec![format!(
        "{REPLAY}={}",
        quoted(&relative(settings, replay).to_string_lossy())
    )];
    words.extend(
        settings
            .command
            .iter()
            .map(|word| quoted(&portable(settings, word))),
    );
    words.join(" ")
}

/// Returns an absolute `path` as seen from the directory in which the command starts.
pub fn relative(settings: &Settings, path: &Path) -> PathBuf {
    if path.is_relative() {
        return path.into();
    }

    let start = settings
        .directory
        .clone()
        .or_else(|| std::env::current_dir().ok());
    start
        .and_then(|start| pathdiff::diff_paths(path, start))
        .unwrap_or_else(|| path.into())
}

/// Returns the file that [`text`] has meant with `file`, even if the test now runs in another directory.
pub fn locate(settings: &Settings, file: PathBuf) -> PathBuf {
    if file.exists() {
        return file;
    }
    let mut candidates = settings.directory.iter().cloned().chain(saved::roots(settings));
    candidates
        .find_map(|root| root.join(&file).canonicalize().ok())
        .unwrap_or(file)
}

/// Replaces a word that is an absolute path with the name under which `PATH` has it, or with a relative path.
fn portable(settings: &Settings, word: &str) -> String {
    let path = Path::new(word);
    if path.is_relative() || !path.exists() {
        return word.into();
    }
    let Some(name) = path.file_name() else {
        return word.into();
    };

    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let mut programs = std::env::split_paths(&search_path).map(|directory| directory.join(name));
    if programs
        .find(|program| program.is_file())
        .is_some_and(|program| program == path)
    {
        return name.to_string_lossy().into_owned();
    }

    // The shell would look for a bare name in `PATH`.
    let relative = relative(settings, path);
    let prefix = if relative.components().count() > 1 {
        ""
    } else {
        "./"
    };
    format!("{prefix}{}", relative.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_has_no_absolute_path_and_finds_its_file_from_elsewhere() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap();
        let [program, file] = ["my shop", "fuzz-failures/a.toml"].map(|name| root.join(name));
        for path in [&program, &file] {
            saved::write(path, "").unwrap();
        }

        let settings = Settings {
            command: vec![program.display().to_string(), "/users/alice".into()],
            directory: Some(root),
            ..Settings::default()
        };
        assert_eq!(
            text(&settings, &file),
            "CARTWHEEL_REPLAY=fuzz-failures/a.toml './my shop' /users/alice"
        );
        assert_eq!(locate(&settings, "fuzz-failures/a.toml".into()), file);
    }
}
