//! Finds the source locations in the application that are awaiting a request.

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
const PLACES_MAX: usize = 4;

/// Returns the innermost callers, each as a file and line, or just as a function if the build has no debug information. Parses the
/// backtrace's text, because the standard library offers no other access to its frames.
pub fn of_callers() -> Vec<String> {
    let mut places = Vec::new();
    let text = Backtrace::force_capture().to_string();
    let mut lines = text.lines().map(str::trim).peekable();
    while let Some(line) = lines.next() {
        // A frame is a line `12: function`, which `at file:line:column` may follow.
        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let file = lines
            .next_if(|line| line.starts_with("at "))
            .and_then(|line| Some(line["at ".len()..].rsplit_once(':')?.0));

        let function = plain_name(function);
        // The simulator polls the visits, so it and its callers await no request.
        if function.trim_start_matches('<').starts_with("cartwheel_sim::") {
            break;
        }
        if function.contains("::") && !is_library(function, file) {
            let place = file.unwrap_or(function);
            places.push(place.trim_start_matches("./").to_owned());
        }
    }

    places.dedup();
    places.truncate(PLACES_MAX);
    places
}

/// Removes closures and type arguments. The latter would make a generic function look like a library's.
fn plain_name(function: &str) -> &str {
    let ends = ["::<", "::{"].map(|mark| function.find(mark));
    &function[..ends.into_iter().flatten().min().unwrap_or(function.len())]
}

fn is_library(function: &str, file: Option<&str>) -> bool {
    let mut paths = function.split(['<', ' ', '&']);
    paths.any(|path| CRATES.iter().any(|name| path.starts_with(name)))
        || file.is_some_and(|file| DIRECTORIES.iter().any(|directory| file.contains(directory)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generic_function_of_the_application_is_no_library() {
        let function = plain_name("shop::save::<alloc::string::String>::{closure#0}");
        assert_eq!(function, "shop::save");
        assert!(!is_library(function, None));
        assert!(is_library(
            plain_name("<tokio::time::Timeout<shop::save::{closure#0}>>::poll"),
            None
        ));
    }
}
