//! A simulated directory after a power cut: all synced changes, plus a random subset of the rest.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Component, Path, PathBuf};

/// The smallest unit that a disk writes atomically.
const SECTOR: usize = 512;
/// The smallest unit that a file system can lose.
const PAGE: usize = 4096;

/// Identifies a file or a directory, independently of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node {
    number: usize,
    is_folder: bool,
}

impl Node {
    pub fn is_folder(self) -> bool {
        self.is_folder
    }
}

const ROOT: Node = Node {
    number: 0,
    is_folder: true,
};

#[derive(Clone, Debug)]
pub enum Change {
    Write {
        file: Node,
        at: usize,
        bytes: Vec<u8>,
    },
    Resize {
        file: Node,
        bytes: usize,
    },
    /// Sets the entry `name` in the directory `of` to `node`, or removes it if `node` is `None`.
    Name {
        of: Node,
        name: String,
        node: Option<Node>,
    },
    /// An atomic rename.
    Rename {
        from: (Node, String),
        to: (Node, String),
        node: Node,
    },
}

impl Change {
    pub fn is_synced_by(&self, synced: Node) -> bool {
        match self {
            Self::Write { file, .. } | Self::Resize { file, .. } => *file == synced,
            Self::Name { of, .. } => *of == synced,
            Self::Rename { from, to, .. } => from.0 == synced || to.0 == synced,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Disk {
    pub contents: BTreeMap<Node, Vec<u8>>,
    pub names: BTreeMap<(Node, String), Node>,
    nodes: usize,
}

impl Disk {
    pub fn read(path: &Path) -> Self {
        let mut disk = Self::default();
        disk.add(path, ROOT);
        disk
    }

    fn add(&mut self, path: &Path, folder: Node) {
        for entry in fs::read_dir(path).expect("a folder") {
            let entry = entry.expect("an entry");
            let is_folder = entry.path().is_dir();
            let node = self.new_node(is_folder);
            self.names
                .insert((folder, entry.file_name().to_string_lossy().into_owned()), node);
            if is_folder {
                self.add(&entry.path(), node);
            } else {
                self.contents
                    .insert(node, fs::read(entry.path()).expect("a file"));
            }
        }
    }

    pub fn new_node(&mut self, is_folder: bool) -> Node {
        self.nodes += 1;
        Node {
            number: self.nodes,
            is_folder,
        }
    }

    /// Looks up `path`, which is relative to the root.
    pub fn find(&self, path: &Path) -> Option<Node> {
        path.components().try_fold(ROOT, |folder, name| match name {
            Component::Normal(name) => self
                .names
                .get(&(folder, name.to_string_lossy().into_owned()))
                .copied(),
            _ => None,
        })
    }

    pub fn apply(&mut self, change: &Change) {
        match change {
            Change::Write { file, at, bytes } => {
                let content = self.contents.entry(*file).or_default();
                content.resize(content.len().max(at + bytes.len()), 0);
                content[*at..at + bytes.len()].copy_from_slice(bytes);
            }
            Change::Resize { file, bytes } => self.contents.entry(*file).or_default().resize(*bytes, 0),
            Change::Name {
                of,
                name,
                node: Some(node),
            } => {
                self.names.insert((*of, name.clone()), *node);
            }
            Change::Name { of, name, node: None } => {
                self.names.remove(&(*of, name.clone()));
            }
            Change::Rename { from, to, node } => {
                self.names.remove(from);
                self.names.insert(to.clone(), *node);
            }
        }
    }

    pub fn files(&self) -> BTreeMap<PathBuf, &[u8]> {
        let mut files = BTreeMap::new();
        self.add_files(Path::new(""), ROOT, &mut files);
        files
    }

    fn add_files<'a>(&'a self, path: &Path, folder: Node, files: &mut BTreeMap<PathBuf, &'a [u8]>) {
        for (name, node) in self.entries(folder) {
            if node.is_folder {
                self.add_files(&path.join(name), *node, files);
            } else {
                files.insert(path.join(name), self.content(*node));
            }
        }
    }

    fn entries(&self, folder: Node) -> impl Iterator<Item = (&String, &Node)> {
        let all = self.names.range((folder, String::new())..);
        all.take_while(move |((of, _), _)| *of == folder)
            .map(|((_, name), node)| (name, node))
    }

    fn content(&self, file: Node) -> &[u8] {
        self.contents.get(&file).map_or(&[], Vec::as_slice)
    }

    /// Writes the contents to `path`, which must be an empty directory.
    pub fn write(&self, path: &Path) {
        self.write_folder(path, ROOT);
    }

    fn write_folder(&self, path: &Path, folder: Node) {
        for (name, node) in self.entries(folder) {
            let path = path.join(name);
            if node.is_folder {
                fs::create_dir(&path).expect("a folder");
                self.write_folder(&path, *node);
            } else {
                fs::write(path, self.content(*node)).expect("written");
            }
        }
    }
}

/// Returns a random subset of the unsynced `changes`. `draw` must return a random number below its argument.
pub fn surviving_changes(mut changes: Vec<Change>, mut draw: impl FnMut(usize) -> usize) -> Vec<Change> {
    let kind = draw(10);
    let place = draw(changes.len().max(1));
    let piece = draw(24);
    let last_write = |changes: &mut Vec<Change>, damage: &dyn Fn(&mut Vec<u8>)| {
        let last = changes.iter_mut().rev().find_map(|change| match change {
            Change::Write { bytes, .. } => Some(bytes),
            _ => None,
        });
        last.map(damage);
    };
    match kind {
        0 => {}
        1 => changes.clear(),
        2 => changes.truncate(place),
        3 if !changes.is_empty() => drop(changes.remove(place)),
        4 if !changes.is_empty() => changes = vec![changes.swap_remove(place)],
        5 => last_write(&mut changes, &|bytes| zero(bytes, piece / 8 * PAGE, PAGE)),
        6 => last_write(&mut changes, &|bytes| bytes.truncate(piece * SECTOR)),
        7 => changes.iter_mut().for_each(|change| {
            if let Change::Write { bytes, .. } = change {
                bytes.fill(0);
            }
        }),
        _ => {
            changes = changes
                .into_iter()
                .flat_map(|change| surviving_sectors(change, &mut draw))
                .collect();
        }
    }
    changes
}

fn zero(bytes: &mut [u8], from: usize, count: usize) {
    let from = from.min(bytes.len());
    let to = (from + count).min(bytes.len());
    bytes[from..to].fill(0);
}

/// Returns all of the change, none of it, or some of its sectors.
fn surviving_sectors(change: Change, draw: &mut impl FnMut(usize) -> usize) -> Vec<Change> {
    match (draw(3), change) {
        (0, change) => vec![change],
        (1, Change::Write { file, at, bytes }) => {
            let sectors = (at..).step_by(SECTOR).zip(bytes.chunks(SECTOR));
            let surviving = sectors.filter(|_| draw(2) == 0);
            surviving
                .map(|(at, bytes)| Change::Write {
                    file,
                    at,
                    bytes: bytes.to_vec(),
                })
                .collect()
        }
        _ => Vec::new(),
    }
}
