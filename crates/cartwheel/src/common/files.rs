//! Writes files completely or not at all, where the file system allows this.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use tempfile::{NamedTempFile, TempPath};

/// The device and the inode of each file of requests that this process reads.
static REQUEST_FILES: Mutex<Vec<(u64, u64)>> = Mutex::new(Vec::new());

/// The mode of a file, before the umask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    Anyone = 0o666,
    /// This is for files with users' values.
    Owner = 0o600,
}

/// Takes the place of an earlier file only when it is complete. Files that cannot be replaced, such as pipes, are written in place.
pub struct NewFile {
    pub out: BufWriter<File>,
    temporary: Option<TempPath>,
    path: PathBuf,
    readers: Readers,
}

impl NewFile {
    pub fn create(path: &Path, readers: Readers) -> io::Result<Self> {
        let path = behind_links(path);
        match is_replaceable(&path).then(|| temporary_for(&path, readers).map(NamedTempFile::into_parts)) {
            Some(Ok((file, temporary))) => {
                Ok(Self { out: BufWriter::new(file), temporary: Some(temporary), path, readers })
            }
            Some(Err(error)) if !may_be_writable(&error) => Err(error),
            _ => Self::in_place(path, readers),
        }
    }

    pub fn in_place(path: PathBuf, readers: Readers) -> io::Result<Self> {
        Ok(Self { out: BufWriter::new(open_in_place(&path, readers)?), temporary: None, path, readers })
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.out.flush()?;
        match self.temporary.map_or(Ok(()), |temporary| temporary.persist(&self.path)) {
            Err(failed) if may_be_writable(&failed.error) => {
                io::copy(&mut File::open(&failed.path)?, &mut open_in_place(&self.path, self.readers)?)
                    .map(drop)
            }
            persisted => Ok(persisted?),
        }
    }
}

/// For example, a file that is mounted into a container can be written, but not replaced.
fn may_be_writable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::ResourceBusy
    )
}

/// Pipes and devices keep their mode.
pub fn open_in_place(path: &Path, readers: Readers) -> io::Result<File> {
    check_is_no_input(path)?;
    let file = File::options().write(true).create(true).truncate(false).mode(readers as u32).open(path)?;
    if file.metadata()?.is_file() {
        if readers == Readers::Owner {
            file.set_permissions(Permissions::from_mode(readers as u32))?;
        }
        file.set_len(0)?;
    }
    Ok(file)
}

/// The file is in the directory of `path`. When it is complete, [`NamedTempFile::persist`] moves it to `path`.
pub fn temporary_for(path: &Path, readers: Readers) -> io::Result<NamedTempFile> {
    const NAME_BYTES_MAX: usize = 200;
    check_is_no_input(path)?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    tempfile::Builder::new()
        .prefix(&format!(".{}.", &name[..name.floor_char_boundary(NAME_BYTES_MAX)]))
        .suffix(".part")
        .permissions(Permissions::from_mode(readers as u32))
        .tempfile_in(directory(path))
}

/// Follows symbolic links, even to a missing file. It stops at one that stands for an open file, such as `/dev/stdout`.
pub fn behind_links(path: &Path) -> PathBuf {
    const LINKS_MAX: usize = 40;
    let follow = |link: &PathBuf| {
        let target = fs::read_link(link).ok()?;
        let dir = directory(link).canonicalize().ok()?;
        (!dir.starts_with("/proc") && dir != Path::new("/dev")).then(|| dir.join(target))
    };
    std::iter::successors(Some(path.to_owned()), follow).take(LINKS_MAX).last().unwrap_or_default()
}

/// Lets only their owner access all files that this process creates from now on. The library that writes the tables of the
/// store has no setting for their mode.
pub fn keep_new_files_private() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

pub fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Checks that the file can be written later, and creates its parent directories if necessary. The function deletes an
/// old file, because it could be mistaken for the result if this process is killed.
pub fn prepare(path: &Path) -> Result<(), String> {
    let opened = check_is_no_input(path)
        .and_then(|()| fs::create_dir_all(directory(path)))
        .and_then(|()| File::options().create(true).append(true).open(path));
    opened.map_err(|error| cannot_write(path, &error))?;
    if is_replaceable(path) {
        // A file that cannot be deleted can still be written.
        _ = fs::remove_file(path);
    }
    Ok(())
}

/// Writes a [`NewFile`], and creates its parent directories if necessary.
pub fn write(path: &Path, text: &str) -> Result<(), String> {
    fs::create_dir_all(directory(path)).map_err(|error| cannot_write(path, &error))?;
    fill(path, Readers::Anyone, |out| out.write_all(text.as_bytes()))
}

pub fn fill(
    path: &Path,
    readers: Readers,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), String> {
    let written =
        NewFile::create(path, readers).and_then(|mut file| write(&mut file.out).and_then(|()| file.finish()));
    written.map_err(|error| cannot_write(path, &error))
}

/// Refuses an output that is the scenario file, under any of its names.
pub fn protect_scenario<'a>(
    scenario: &Path,
    outputs: impl IntoIterator<Item = &'a PathBuf>,
) -> Result<(), String> {
    let Some(input) = identity(scenario) else { return Ok(()) };
    match outputs.into_iter().find(|path| identity(path) == Some(input)) {
        Some(path) => {
            Err(format!("{} is the scenario, and would be replaced; name another file", path.display()))
        }
        None => Ok(()),
    }
}

/// From now on, all functions of this module refuse to replace the file, under any of its names. The user names it in a scenario and not
/// beside the outputs, so a command cannot compare the two.
pub fn protect_requests(path: &Path) {
    REQUEST_FILES.lock().unwrap_or_else(PoisonError::into_inner).extend(identity(path));
}

pub fn check_is_no_input(output: &Path) -> io::Result<()> {
    let inputs = REQUEST_FILES.lock().unwrap_or_else(PoisonError::into_inner);
    if identity(output).is_some_and(|output| inputs.contains(&output)) {
        Err(io::Error::other("it has the requests of the scenario; name another file"))
    } else {
        Ok(())
    }
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().filter(Metadata::is_file).map(|it| (it.dev(), it.ino()))
}

/// Reports a path that will not work for a plot, before the work begins.
pub fn check_plot(path: &Path) -> Result<(), String> {
    check_output("--plot", path, "svg")
}

/// Reports a path that will not work for `option`, before the work begins.
pub fn check_output(option: &str, path: &Path, extension: &str) -> Result<(), String> {
    if !path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension)) {
        return Err(format!(
            "{option} {}: the file extension is unknown; allowed: .{extension}",
            path.display()
        ));
    }
    let created = fs::create_dir_all(directory(path)).and_then(|()| temporary_for(path, Readers::Anyone));
    let writable = if path.is_dir() { Err(ErrorKind::IsADirectory.into()) } else { created.map(drop) };
    writable.map_err(|error| cannot_write(path, &error))
}

pub fn write_plot(path: &Path, figure: &cartwheel_plot::Figure) -> Result<(), String> {
    write(path, &figure.to_string())?;
    super::output::print_progress(&format!("plot          {}", path.display()));
    Ok(())
}

/// Returns whether another file may take the place of `path`. Pipes, devices and links, such as `/dev/stdout`, must stay.
pub fn is_replaceable(path: &Path) -> bool {
    fs::symlink_metadata(path).map_or(true, |found| found.is_file())
}

pub fn cannot_write(path: &Path, error: &io::Error) -> String {
    format!("{}: cannot write it: {error}", path.display())
}

/// Returns a file name for a run, without an extension. Characters that could lead to another directory, or that other operating systems do
/// not allow, are replaced or removed.
pub fn name_of_run(scenario: &str, seed: u64) -> String {
    const BYTES_MAX: usize = 200;
    let is_special = |letter: char| letter.is_control() || "/\\:*?\"<>|".contains(letter);
    let name = scenario.replace(is_special, "-");
    let name = name.trim_start_matches(['.', '-']);
    format!("{}-{seed}", &name[..name.floor_char_boundary(BYTES_MAX)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_scenario_leads_to_no_other_directory() {
        for (scenario, name) in [
            ("shopping-cart", "shopping-cart-7"),
            ("../../x", "x-7"),
            ("/etc/passwd", "etc-passwd-7"),
            ("a b#c", "a b#c-7"),
            ("..", "-7"),
        ] {
            assert_eq!(name_of_run(scenario, 7), name);
        }
        assert_eq!(name_of_run(&"ä".repeat(300), 7).len(), 202);
    }

    #[test]
    fn a_private_file_is_private_whatever_was_there() {
        let dir = tempfile::tempdir().unwrap();
        let [old, target, link, new] = ["old", "target", "link", "new"].map(|name| dir.path().join(name));
        for path in [&old, &target] {
            fs::write(path, "public and long").unwrap();
            fs::set_permissions(path, Permissions::from_mode(0o644)).unwrap();
        }
        std::os::unix::fs::symlink(&target, &link).unwrap();
        let reader = File::open(&old).unwrap();
        for path in [&old, &link, &new] {
            fill(path, Readers::Owner, |out| out.write_all(b"secret")).unwrap();
            assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
            assert_eq!(fs::read_to_string(path).unwrap(), "secret");
        }
        assert_eq!(io::read_to_string(reader).unwrap(), "public and long");
    }

    #[test]
    fn a_file_is_replaced_as_a_whole_and_a_link_stays() {
        let dir = tempfile::tempdir().unwrap();
        let [old, link, new] = ["old", "link", "sub/new"].map(|name| dir.path().join(name));
        fs::write(&old, "old").unwrap();
        let reader = File::open(&old).unwrap();
        write(&old, "changed").unwrap();
        assert_eq!(io::read_to_string(reader).unwrap(), "old", "the old file was not touched");
        std::os::unix::fs::symlink(&old, &link).unwrap();
        write(&link, "through the link").unwrap();
        fill(&link, Readers::Anyone, |_| Err(ErrorKind::StorageFull.into())).unwrap_err();
        assert!(!is_replaceable(&behind_links(Path::new("/dev/stdout"))));
        assert_eq!(fs::read_to_string(&old).unwrap(), "through the link");
        prepare(&new).expect("it creates the folder");
        write(&new, "new").unwrap();
        prepare(&new).unwrap();
        assert!(!new.exists(), "no old result remains");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3, "no temporary file remains");
    }
}
