//! The interface to Parquet files. The crate cartwheel-parquet implements it, because the library takes longer to
//! compile than a program that has only the simulator should.

use std::error::Error;
use std::fs::File;
use std::io;
use std::sync::OnceLock;

use crate::Value;
use crate::frame::{Cell, Column, Kind, Metadata};

static LIBRARY: OnceLock<Library> = OnceLock::new();

type Opened<T> = Result<Box<T>, Box<dyn Error>>;
type Created<T> = io::Result<Box<T>>;

pub struct Library {
    pub open: fn(File) -> Opened<dyn Reader>,
    pub create: fn(File, &[Column], &Metadata) -> Created<dyn Writer>,
}

/// A file whose selected columns are read row by row. [`Rows`](crate::Rows) describes the methods.
pub trait Reader: Send {
    fn names(&self) -> &[String];
    fn metadata(&self) -> Metadata;
    fn kind(&self, column: usize) -> Option<Kind>;
    fn select(&mut self, columns: &[usize]) -> Result<(), String>;
    fn advance(&mut self) -> Result<bool, String>;
    /// Returns the number of the current row, counted from 1.
    fn row(&self) -> u64;
    fn value(&self, column: usize) -> Value<'_>;
}

pub trait Writer: Send {
    fn push(&mut self, row: Vec<Cell>) -> io::Result<()>;
    fn finish(self: Box<Self>) -> io::Result<()>;
}

pub fn register(library: Library) {
    _ = LIBRARY.set(library);
}

pub fn library() -> io::Result<&'static Library> {
    let advice =
        "use CSV, or the program `cartwheel` for Parquet; in a clone, `cargo run -- COMMAND` runs that";
    LIBRARY.get().ok_or_else(|| io::Error::other(advice))
}
