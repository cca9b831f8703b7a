//! Finds the source location in the application that is awaiting a request.

use std::backtrace::Backtrace;

/// A stack frame belongs to a library if its function name or file path contains one of these.
const CRATES: [&str; 7] = [
    "std::",
    "core::",
    "alloc::",
    "tokio::",
    "futures_",
    "cartwheel_app::",
    "cartwheel_client::",
];
const DIRECTORIES: [&str; 4] = ["/rustc/", "/rustlib/", "/registry/src/", "/git/checkouts/"];

/// Returns the file and line, or just the function if the build has no debug information. Parses the
/// backtrace's text, because the standard library offers no other access to its frames.
pub fn of_caller() -> Option<String> {
    let text = Backtrace::force_capture().to_string();
    let mut lines = text.lines().map(str::trim).peekable();
    while let Some(line) = lines.next() {
        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let file = lines
            .next_if(|line| line.starts_with("at "))
            .and_then(|line| Some(line["at ".len()..].rsplit_once(':')?.0));
        let is_library = function
            .split(['<', ' ', '&'])
            .any(|path| CRATES.iter().any(|name| path.starts_with(name)))
            || file.is_some_and(|file| DIRECTORIES.iter().any(|directory| file.contains(directory)));
        if function.contains("::") && !is_library {
            return Some(
                file.unwrap_or(function.trim_end_matches("::{{closure}}"))
                    .trim_start_matches("./")
                    .into(),
            );
        }
    }
    None
}
