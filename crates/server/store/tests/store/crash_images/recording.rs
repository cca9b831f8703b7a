//! A recording of a program's changes to a directory, interleaved with its output, built from strace's list
//! of system calls.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tempfile::NamedTempFile;

use super::disk::{Change, Disk, Node, surviving_changes};
use crate::writer::{Promises, program};

/// All system calls that can change a directory. The test fails if one occurs that the code below does not
/// handle.
const CALLS: &str = "trace=openat,open,creat,lseek,write,writev,pwrite64,pwritev,pwritev2,fsync,fdatasync,sync_file_range,rename,renameat,renameat2,unlink,unlinkat,rmdir,mkdir,mkdirat,ftruncate,truncate,fallocate,link,linkat,symlink,symlinkat,copy_file_range,sendfile,splice,dup,dup2,dup3,exit_group";

enum Event {
    Changed(Change),
    /// A sync of this file or directory, which makes all its changes before the given event index durable.
    Synced(Node, usize),
    /// A failed sync of this file. A later successful sync does not write the earlier changes.
    SyncFailed(Node, usize),
    Printed(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Durable,
    /// The change may survive.
    Unsynced,
    /// The change may survive, although a sync of it has failed.
    Abandoned,
    /// A later sync succeeded without writing the change.
    Lost,
}

/// The initial state of a directory, and the sequence of a program's changes, syncs and reports.
pub struct Recording {
    before: Disk,
    /// What running programs see.
    now: Disk,
    events: Vec<Event>,
    promises: Promises,
}

/// The disk after a power cut, and everything that was reported before it.
pub struct Image {
    pub disk: Disk,
    pub promises: Promises,
}

impl Recording {
    /// Records the writer program running in `dir` until `last` tickets are synced. `promises` holds what was
    /// reported about the directory earlier. `faults` makes system calls fail, in strace syntax.
    pub fn of(dir: &Path, promises: Promises, last: u64, faults: Option<&str>) -> Self {
        let before = Disk::read(dir);
        let mut recording = Self {
            now: before.clone(),
            before,
            events: Vec::new(),
            promises,
        };
        recording.run(dir, last, faults);
        recording
    }

    /// Runs the program again in the same directory. The previous run ended as if by `kill -9`: this run sees
    /// all its changes, but a power cut can still undo the unsynced ones. Returns `false` if some changes
    /// went unrecorded because the exit interrupted a system call.
    pub fn run_again(&mut self, dir: &Path, last: u64, faults: Option<&str>) -> bool {
        let is_complete = self.now.files() == Disk::read(dir).files();
        if is_complete {
            self.run(dir, last, faults);
        }
        is_complete
    }

    fn run(&mut self, dir: &Path, last: u64, faults: Option<&str>) {
        let log = NamedTempFile::new().expect("a file");
        let tracer = ["strace", "-f", "-y", "-xx", "-s", "100000000", "-e", CALLS, "-o"].map(AsRef::as_ref);
        let faults = faults.map(|faults| ["-e".as_ref(), faults.as_ref()]);
        let tracer = [
            &tracer[..],
            &[log.path().as_os_str()],
            faults.as_ref().map_or(&[][..], |args| &args[..]),
        ]
        .concat();
        let ended = program(dir, &tracer, last)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status();
        assert!(
            ended.expect("strace").success(),
            "the program does not exit early"
        );
        let text = fs::read_to_string(log.path()).expect("text");
        let mut reader = Reader {
            dir: dir.to_owned(),
            now: std::mem::take(&mut self.now),
            events: std::mem::take(&mut self.events),
            positions: BTreeMap::new(),
            unfinished: BTreeMap::new(),
        };
        // The exit interrupts the system calls of other threads, and strace reports wrong results for them.
        let until_exit = text.lines().take_while(|line| !line.contains(" exit_group("));
        until_exit.for_each(|line| reader.line(line));
        self.now = reader.now;
        self.events = reader.events;
    }

    pub fn removed(&self) -> usize {
        let is_removal = |event: &&Event| matches!(event, Event::Changed(Change::Name { node: None, .. }));
        self.events.iter().filter(is_removal).count()
    }

    /// Returns the directory after a random power cut. `draw` must return a random number below its argument.
    pub fn image(&self, mut draw: impl FnMut(usize) -> usize) -> Image {
        let until = draw(self.events.len() + 1);
        let events = &self.events[..until];
        let mut promises = self.promises.clone();
        let mut fates = vec![Fate::Unsynced; until];
        let mut unsynced = Vec::new();
        for (index, event) in events.iter().enumerate() {
            match event {
                Event::Printed(line) => promises.read_line(line),
                Event::Synced(node, before) => unsynced.retain(|(index, change): &(usize, &Change)| {
                    let is_covered = index < before && change.is_synced_by(*node);
                    if is_covered {
                        let is_abandoned = fates[*index] == Fate::Abandoned;
                        fates[*index] = if is_abandoned { Fate::Lost } else { Fate::Durable };
                    }
                    !is_covered
                }),
                Event::SyncFailed(node, before) => {
                    let covered = unsynced
                        .iter()
                        .filter(|(index, change)| index < before && change.is_synced_by(*node));
                    covered.for_each(|(index, _)| fates[*index] = Fate::Abandoned);
                }
                Event::Changed(change) => unsynced.push((index, change)),
            }
        }
        let changes = || {
            let all = events.iter().zip(&fates).filter(|(_, fate)| **fate != Fate::Lost);
            all.filter_map(|(event, fate)| match event {
                Event::Changed(change) => Some((change, *fate == Fate::Durable)),
                _ => None,
            })
        };
        let mut disk = self.before.clone();
        changes()
            .filter(|(_, is_durable)| *is_durable)
            .for_each(|(change, _)| disk.apply(change));
        let unsynced = changes()
            .filter(|(_, is_durable)| !is_durable)
            .map(|(change, _)| change.clone());
        surviving_changes(unsynced.collect(), draw)
            .iter()
            .for_each(|change| disk.apply(change));
        Image { disk, promises }
    }
}

struct Reader {
    dir: PathBuf,
    now: Disk,
    events: Vec<Event>,
    positions: BTreeMap<String, usize>,
    /// Each thread's unfinished call, with the number of events before it.
    unfinished: BTreeMap<String, (String, usize)>,
}

impl Reader {
    fn line(&mut self, line: &str) {
        let (thread, call) = line.split_once(' ').expect("a thread and its call");
        let call = call.trim_start();
        if let Some(begun) = call.strip_suffix(" <unfinished ...>") {
            self.unfinished
                .insert(thread.to_owned(), (begun.to_owned(), self.events.len()));
        } else if call.starts_with("<... ") {
            let (begun, before) = self
                .unfinished
                .remove(thread)
                .expect("a resumed call has begun earlier");
            let (_, rest) = call.split_once(" resumed>").expect("resumed");
            self.call(&format!("{begun}{rest}"), before);
        } else {
            self.call(call, self.events.len());
        }
    }

    /// Processes a call of the form `name(arguments) = result`. Failed calls change nothing.
    fn call(&mut self, call: &str, before: usize) {
        let Some((name, rest)) = call.split_once('(') else {
            return;
        };
        let Some((_, result)) = call.rsplit_once(" = ") else {
            return;
        };
        if result.starts_with('-') || result.starts_with('?') {
            if matches!(name, "fsync" | "fdatasync") && result.starts_with('-') {
                self.sync_failed(rest, before);
            }
            return;
        }
        let (arguments, _) = rest.rsplit_once(" = ").expect("a result");
        let arguments = arguments
            .trim_end()
            .strip_suffix(')')
            .expect("the end of the arguments");
        let arguments: Vec<&str> = arguments.split(", ").collect();
        if name.starts_with("write") && arguments[0].starts_with("1<") {
            let said = String::from_utf8_lossy(&bytes(arguments[1])).into_owned();
            self.events
                .extend(said.lines().map(|line| Event::Printed(line.to_owned())));
            return;
        }
        match name {
            "openat" => self.open(&arguments, result),
            "mkdir" => self.make_folder(arguments[0]),
            "rename" => self.rename(arguments[0], arguments[1]),
            "renameat" | "renameat2" => self.rename(arguments[1], arguments[3]),
            "unlink" | "rmdir" => self.remove(arguments[0]),
            "unlinkat" => self.remove_at(arguments[0], arguments[1]),
            _ => self.call_on_open_file(name, &arguments, result, before),
        }
    }

    /// Processes a call whose first argument is an open file, in the form `5</its/path>`.
    fn call_on_open_file(&mut self, name: &str, arguments: &[&str], result: &str, before: usize) {
        let Some((descriptor, path)) = parse_open_file(arguments[0]) else {
            return;
        };
        let Some(node) = self.relative_path(&path).map(|path| self.now.find(&path)) else {
            return;
        };
        let Some(node) = node else {
            assert!(
                path.to_string_lossy().ends_with("(deleted)"),
                "{name} of {}",
                path.display()
            );
            return;
        };
        let number = |text: &str| text.parse::<usize>().expect("a number");
        match name {
            "lseek" => drop(self.positions.insert(descriptor, number(result))),
            "write" => self.write(descriptor, node, bytes(arguments[1])[..number(result)].to_vec()),
            "copy_file_range" => {
                assert_eq!(
                    [arguments[1], arguments[3]],
                    ["NULL"; 2],
                    "a copy uses the files' own positions"
                );
                let at = self.advance(descriptor, number(result));
                let content = self.now.contents[&node][at..][..number(result)].to_vec();
                let (descriptor, path) = parse_open_file(arguments[2]).expect("an open file");
                let target = self.relative_path(&path).and_then(|path| self.now.find(&path));
                self.write(descriptor, target.expect("a file in the directory"), content);
            }
            "pwrite64" => {
                let content = bytes(arguments[1])[..number(result)].to_vec();
                self.change(Change::Write {
                    file: node,
                    at: number(arguments[3]),
                    bytes: content,
                });
            }
            "ftruncate" => self.change(Change::Resize {
                file: node,
                bytes: number(arguments[1]),
            }),
            "fsync" | "fdatasync" => self.events.push(Event::Synced(node, before)),
            _ => panic!("{name} of {} is not supported", path.display()),
        }
    }

    fn write(&mut self, descriptor: String, file: Node, bytes: Vec<u8>) {
        let at = self.advance(descriptor, bytes.len());
        self.change(Change::Write { file, at, bytes });
    }

    /// Moves the position of an open file, and returns the old one.
    fn advance(&mut self, descriptor: String, count: usize) -> usize {
        let position = self.positions.entry(descriptor).or_default();
        std::mem::replace(position, *position + count)
    }

    /// Records a failed sync of a file. A failed directory sync can simply be retried, because its changes
    /// are in the file system's journal.
    fn sync_failed(&mut self, arguments: &str, before: usize) {
        let Some((file, _)) = arguments.split_once(')') else {
            return;
        };
        let path = parse_open_file(file).and_then(|(_, path)| self.relative_path(&path));
        let node = path
            .and_then(|path| self.now.find(&path))
            .filter(|node| !node.is_folder());
        self.events
            .extend(node.map(|node| Event::SyncFailed(node, before)));
    }

    fn change(&mut self, change: Change) {
        self.now.apply(&change);
        self.events.push(Event::Changed(change));
    }

    fn relative_path(&self, path: &Path) -> Option<PathBuf> {
        path.strip_prefix(&self.dir).ok().map(Path::to_owned)
    }

    fn parent_and_name(&self, path: &str) -> Option<(Node, String)> {
        let path = self.relative_path(Path::new(&text(path)))?;
        let folder = self.now.find(path.parent()?)?;
        Some((folder, path.file_name()?.to_string_lossy().into_owned()))
    }

    fn open(&mut self, arguments: &[&str], result: &str) {
        let Some(place) = self.parent_and_name(arguments[1]) else {
            return;
        };
        let flags = arguments[2];
        let (descriptor, _) = parse_open_file(result).expect("an open file");
        assert!(!flags.contains("O_APPEND"), "the offset of an append is unknown");
        self.positions.insert(descriptor, 0);
        match self.now.names.get(&place) {
            Some(&file) if flags.contains("O_TRUNC") => self.change(Change::Resize { file, bytes: 0 }),
            None if flags.contains("O_CREAT") => {
                let node = self.now.new_node(false);
                self.change(Change::Name {
                    of: place.0,
                    name: place.1,
                    node: Some(node),
                });
            }
            _ => {}
        }
    }

    fn make_folder(&mut self, path: &str) {
        let Some((of, name)) = self.parent_and_name(path) else {
            return;
        };
        let node = self.now.new_node(true);
        self.change(Change::Name {
            of,
            name,
            node: Some(node),
        });
    }

    fn rename(&mut self, from: &str, to: &str) {
        let Some(from) = self.parent_and_name(from) else {
            return;
        };
        let Some(to) = self.parent_and_name(to) else {
            return;
        };
        let node = self.now.names[&from];
        self.change(Change::Rename { from, to, node });
    }

    fn remove(&mut self, path: &str) {
        let Some((of, name)) = self.parent_and_name(path) else {
            return;
        };
        self.change(Change::Name { of, name, node: None });
    }

    /// Removes an entry of an open directory. `fs::remove_dir_all` uses such calls.
    fn remove_at(&mut self, folder: &str, name: &str) {
        if folder.starts_with("AT_FDCWD") {
            return self.remove(name);
        }
        let (_, folder) = parse_open_file(folder).expect("an open folder");
        let Some(of) = self
            .relative_path(&folder)
            .map(|path| self.now.find(&path).expect("a folder"))
        else {
            return;
        };
        self.change(Change::Name {
            of,
            name: text(name),
            node: None,
        });
    }
}

/// Splits an argument in the form `5</its/path>` into the number and the path.
fn parse_open_file(argument: &str) -> Option<(String, PathBuf)> {
    let (descriptor, path) = argument.strip_suffix('>')?.split_once('<')?;
    Some((descriptor.to_owned(), PathBuf::from(text(path))))
}

fn text(quoted: &str) -> String {
    if !quoted.contains("\\x") {
        return quoted.trim_matches('"').to_owned();
    }
    String::from_utf8(bytes(quoted)).expect("text")
}

/// Decodes a string in the form `"\x61\x62"`.
fn bytes(quoted: &str) -> Vec<u8> {
    let digit = |digit: u8| {
        (digit as char)
            .to_digit(16)
            .and_then(|value| u8::try_from(value).ok())
            .expect("a digit")
    };
    let quoted = quoted.trim_matches('"').as_bytes();
    quoted
        .as_chunks::<4>()
        .0
        .iter()
        .map(|escape| digit(escape[2]) * 16 + digit(escape[3]))
        .collect()
}
