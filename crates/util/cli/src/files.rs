//! Output files, written atomically where the file system allows it, and never over a protected input.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, BufRead, BufWriter, ErrorKind, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Error, Result, anyhow, bail, ensure};
use parking_lot::Mutex;
use tempfile::{NamedTempFile, TempPath};

/// The protected inputs of this process, with their descriptions.
static INPUTS: Mutex<BTreeMap<FileId, &str>> = Mutex::new(BTreeMap::new());
/// What each output path held before this process first touched it.
static OUTPUTS: Mutex<BTreeMap<PathBuf, Option<Revision>>> = Mutex::new(BTreeMap::new());

/// A file's device and inode, which all its names share.
type FileId = (u64, u64);
/// A file's inode and modification time.
type Revision = (u64, SystemTime);

/// The mode of a file, before the umask.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    Anyone = 0o666,
    /// For files that contain user data.
    Owner = 0o600,
}

/// Reads a line that a user types or pipes in, with its line end.
pub fn read_input_line() -> io::Result<String> {
    const LINE_BYTES_MAX: u64 = 1 << 20;

    let mut line = String::new();
    let bytes = io::stdin().lock().take(LINE_BYTES_MAX + 1).read_line(&mut line)?;
    if bytes as u64 > LINE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "the line has more than {LINE_BYTES_MAX} bytes"
        )));
    }
    Ok(line)
}

/// A file that replaces its predecessor only once it is complete. Files that cannot be replaced, such as
/// pipes, are written in place.
pub struct NewFile {
    pub out: BufWriter<File>,
    temporary: Option<TempPath>,
    path: PathBuf,
    readers: Readers,
}

impl NewFile {
    pub fn create(path: &Path, readers: Readers) -> io::Result<Self> {
        let path = resolve_links(path);
        if !is_replaceable(&path) {
            return Self::in_place(path, readers);
        }

        let (file, temporary) = match temporary_for(&path, readers) {
            Ok(temporary) => temporary.into_parts(),
            Err(error) if may_be_writable(&error) => return Self::in_place(path, readers),
            Err(error) => return Err(error),
        };
        Ok(Self {
            out: BufWriter::new(file),
            temporary: Some(temporary),
            path,
            readers,
        })
    }

    pub fn in_place(path: PathBuf, readers: Readers) -> io::Result<Self> {
        Ok(Self {
            out: BufWriter::new(open_in_place(&path, readers)?),
            temporary: None,
            path,
            readers,
        })
    }

    pub fn finish(mut self) -> io::Result<()> {
        self.out.flush()?;
        let Some(temporary) = self.temporary else {
            return Ok(());
        };

        match temporary.persist(&self.path) {
            Ok(()) => Ok(()),
            Err(failed) if may_be_writable(&failed.error) => {
                let mut source = File::open(&failed.path)?;
                let mut target = open_in_place(&self.path, self.readers)?;
                io::copy(&mut source, &mut target)?;
                Ok(())
            }
            Err(failed) => Err(failed.into()),
        }
    }
}

/// Returns whether writing in place might still succeed. For example, a file mounted into a container can be
/// written but not replaced.
fn may_be_writable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem | ErrorKind::ResourceBusy
    )
}

/// Opens and truncates `path`. Pipes and devices keep their mode.
pub fn open_in_place(path: &Path, readers: Readers) -> io::Result<File> {
    register_output(path)?;
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(readers as u32)
        .open(path)?;

    let metadata = file.metadata()?;
    if metadata.is_file() {
        if readers == Readers::Owner && metadata.mode() & 0o077 != 0 {
            file.set_permissions(Permissions::from_mode(readers as u32))?;
        }
        file.set_len(0)?;
    }
    Ok(file)
}

/// Makes a file or folder durable. Some shares lack the call, and leave that to their server.
pub fn sync(file: &File) -> io::Result<()> {
    match file.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => Ok(()),
        result => result,
    }
}

/// Creates a temporary file next to `path`, so that [`NamedTempFile::persist`] can move it there.
pub fn temporary_for(path: &Path, readers: Readers) -> io::Result<NamedTempFile> {
    const NAME_BYTES_MAX: usize = 200;

    register_output(path)?;

    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = &name[..name.floor_char_boundary(NAME_BYTES_MAX)];
    tempfile::Builder::new()
        .prefix(&format!(".{name}."))
        .suffix(".part")
        .permissions(Permissions::from_mode(readers as u32))
        .tempfile_in(directory(path))
}

/// Follows symbolic links, even dangling ones. Stops at a link that refers to an open file, such as
/// `/dev/stdout`.
pub fn resolve_links(path: &Path) -> PathBuf {
    const LINKS_MAX: usize = 40;

    std::iter::successors(Some(path.to_owned()), |link| follow_link(link))
        .take(LINKS_MAX)
        .last()
        .unwrap_or_default()
}

fn follow_link(link: &Path) -> Option<PathBuf> {
    let target = fs::read_link(link).ok()?;
    let dir = directory(link).canonicalize().ok()?;
    if dir.starts_with("/proc") || dir == Path::new("/dev") {
        return None;
    }
    Some(dir.join(target))
}

/// Restricts every file that this process creates from now on to its owner. This uses the umask because the
/// library that writes the store's tables has no setting for the file mode.
pub fn keep_new_files_private() {
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
}

/// Returns the directory that contains `path`, which is `.` for a bare file name.
pub fn directory(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."))
}

/// Checks that the file can be written later, creating its parent directories if necessary. Deletes an
/// existing file, which could be mistaken for the result if this process is killed.
pub fn prepare(path: &Path) -> Result<()> {
    let failed = |error| cannot_write(path, &error);
    register_output(path).map_err(failed)?;
    fs::create_dir_all(directory(path)).map_err(failed)?;
    File::options()
        .create(true)
        .append(true)
        .open(path)
        .map_err(failed)?;

    if is_replaceable(path) {
        // A file that cannot be deleted can still be written.
        _ = fs::remove_file(path);
    }
    Ok(())
}

/// Writes a [`NewFile`], and creates its parent directories if necessary.
pub fn write(path: &Path, text: &str) -> Result<()> {
    fs::create_dir_all(directory(path)).map_err(|error| cannot_write(path, &error))?;
    fill(path, Readers::Anyone, |out| out.write_all(text.as_bytes()))
}

pub fn fill(
    path: &Path,
    readers: Readers,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<()> {
    let failed = |error| cannot_write(path, &error);
    let mut file = NewFile::create(path, readers).map_err(failed)?;
    write(&mut file.out).map_err(failed)?;
    file.finish().map_err(failed)
}

/// Rejects any output that is the same file as the scenario, even under another name.
pub fn protect_scenario<'a>(scenario: &Path, outputs: impl IntoIterator<Item = &'a PathBuf>) -> Result<()> {
    let Some(input) = identity(scenario) else {
        return Ok(());
    };

    for path in outputs {
        if identity(path) == Some(input) {
            bail!(
                "{} is the scenario and would be overwritten; choose another file",
                path.display()
            );
        }
    }
    Ok(())
}

/// Prevents all functions in this module from overwriting the request file, under any name. Its path comes
/// from the scenario rather than the command line, so a command cannot compare it with its outputs up front.
pub fn protect_requests(path: &Path) {
    protect_input(path, "the scenario's request file");
}

/// Prevents all functions in this module from overwriting `path`, under any name.
pub fn protect_input(path: &Path, description: &'static str) {
    let mut inputs = INPUTS.lock();
    if let Some(input) = identity(path) {
        inputs.insert(input, description);
    }
}

pub fn check_is_not_input(output: &Path) -> io::Result<()> {
    let inputs = INPUTS.lock();
    if let Some(description) = identity(output).and_then(|output| inputs.get(&output)) {
        Err(io::Error::other(format!(
            "it is {description}; choose another file"
        )))
    } else {
        Ok(())
    }
}

/// Remembers what `path` holds, for [`report_replaced`]. Fails if it is a protected input.
fn register_output(path: &Path) -> io::Result<()> {
    check_is_not_input(path)?;
    let mut outputs = OUTPUTS.lock();
    outputs
        .entry(resolve_links(path))
        .or_insert_with_key(|path| revision(path));
    Ok(())
}

/// Returns `None` unless `path` is a file with content to lose.
fn revision(path: &Path) -> Option<Revision> {
    let file = fs::symlink_metadata(path)
        .ok()
        .filter(|found| found.is_file() && found.len() > 0)?;
    Some((file.ino(), file.modified().ok()?))
}

/// Names the files that the command has replaced. This happens afterwards, because a command may write a file
/// several times, or fail and leave the old one.
pub fn report_replaced() {
    let outputs = std::mem::take(&mut *OUTPUTS.lock());
    for (path, before) in outputs {
        if before.is_some() && before != revision(&path) {
            let verb = if path.exists() { "replaced" } else { "removed" };
            crate::output::print_progress(&format!("cartwheel: {verb} the existing {}", path.display()));
        }
    }
}

/// Rejects a name whose extension promises a well-known format other than `extension`. Neutral names, such as
/// `/dev/stdout` or `shop.monday`, pass.
pub fn check_format(path: &Path, extension: &str) -> Result<()> {
    const FORMATS: &str = "7z br bz2 gz lz4 tar tgz xz zip zst csv jsonl parquet sql tsv xlsx \
                           bmp eps gif jpeg jpg pdf png svg svgz tiff webp";

    let found = path
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    if found != extension && FORMATS.split(' ').any(|format| format == found) {
        bail!(
            "{}: this command writes .{extension}, not .{found}",
            path.display()
        );
    }
    Ok(())
}

fn identity(path: &Path) -> Option<FileId> {
    fs::metadata(path)
        .ok()
        .filter(Metadata::is_file)
        .map(|metadata| (metadata.dev(), metadata.ino()))
}

/// Validates the `--plot` path before any work starts.
pub fn check_plot(path: &Path) -> Result<()> {
    check_output("--plot", path, "svg")
}

/// Validates the path given for `option` before any work starts.
pub fn check_output(option: &str, path: &Path, extension: &str) -> Result<()> {
    ensure!(
        path.extension()
            .is_some_and(|found| found.eq_ignore_ascii_case(extension)),
        "{option} {}: unknown file extension; expected .{extension}",
        path.display()
    );

    let created = fs::create_dir_all(directory(path)).and_then(|()| temporary_for(path, Readers::Anyone));
    let writable = if path.is_dir() {
        Err(ErrorKind::IsADirectory.into())
    } else {
        created.map(drop)
    };
    writable.map_err(|error| cannot_write(path, &error))
}

pub fn write_plot(path: &Path, figure: &cartwheel_plot::Figure) -> Result<()> {
    write(
        path,
        &figure
            .with_source(&crate::provenance::build_and_command())
            .to_string(),
    )?;
    crate::output::print_progress(&format!("plot          {}", path.display()));
    Ok(())
}

/// Returns whether `path` may be replaced by another file. Pipes, devices and links, such as `/dev/stdout`,
/// must not be.
pub fn is_replaceable(path: &Path) -> bool {
    fs::symlink_metadata(path).map_or(true, |found| found.is_file())
}

pub fn cannot_write(path: &Path, error: &io::Error) -> Error {
    anyhow!("{}: cannot write: {error}", path.display())
}

/// Returns a file name for a run, without an extension. Characters that could lead to another directory, or
/// that other operating systems do not allow, are replaced or removed.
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
    fn a_scenario_name_cannot_escape_the_directory() {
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
    fn a_private_file_is_private_regardless_of_what_it_replaces() {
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
    fn a_file_is_replaced_atomically_and_a_link_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let [old, link, new] = ["old", "link", "sub/new"].map(|name| dir.path().join(name));
        fs::write(&old, "old").unwrap();
        let reader = File::open(&old).unwrap();
        write(&old, "changed").unwrap();
        assert_eq!(
            io::read_to_string(reader).unwrap(),
            "old",
            "the old file was not touched"
        );
        std::os::unix::fs::symlink(&old, &link).unwrap();
        write(&link, "through the link").unwrap();
        fill(&link, Readers::Anyone, |_| Err(ErrorKind::StorageFull.into())).unwrap_err();
        assert!(!is_replaceable(&resolve_links(Path::new("/dev/stdout"))));
        assert_eq!(fs::read_to_string(&old).unwrap(), "through the link");
        prepare(&new).expect("it creates the folder");
        write(&new, "new").unwrap();
        prepare(&new).unwrap();
        assert!(!new.exists(), "no old result remains");
        assert_eq!(
            fs::read_dir(dir.path()).unwrap().count(),
            3,
            "no temporary file remains"
        );
    }
}
