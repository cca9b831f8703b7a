//! Finds the code of the application that awaits a request.

use std::backtrace::Backtrace;

/// A frame of a library has one of these in the name of its function, or in its file.
const CRATES: [&str; 7] =
    ["std::", "core::", "alloc::", "tokio::", "futures_", "cartwheel_app::", "cartwheel_client::"];
const DIRECTORIES: [&str; 4] = ["/rustc/", "/rustlib/", "/registry/src/", "/git/checkouts/"];

/// Returns the file and the line, or only the function if the build has no debug information. The standard library gives the frames of
/// a backtrace only as text.
pub fn of_caller() -> Option<String> {
    let text = Backtrace::force_capture().to_string();
    let mut lines = text.lines().map(str::trim).peekable();
    while let Some(line) = lines.next() {
        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let file = lines
            .next_if(|line| line.starts_with("at "))
            .and_then(|line| Some(line["at ".len()..].rsplit_once(':')?.0));
        let is_library =
            function.split(['<', ' ', '&']).any(|path| CRATES.iter().any(|name| path.starts_with(name)))
                || file.is_some_and(|file| DIRECTORIES.iter().any(|directory| file.contains(directory)));
        if function.contains("::") && !is_library {
            return Some(
                file.unwrap_or(function.trim_end_matches("::{{closure}}")).trim_start_matches("./").into(),
            );
        }
    }
    None
}
