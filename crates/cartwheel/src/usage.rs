//! Tips for command-line usage errors.

use std::error::Error as _;
use std::num::{IntErrorKind, ParseIntError};

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

/// Adds a tip to `error`, unless the best advice is to read the help.
pub fn with_tip(mut error: Error) -> Error {
    if let Some(tip) = tip(&error) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![StyledStr::from(tip)]));
    }
    error
}

fn tip(error: &Error) -> Option<&'static str> {
    match error.kind() {
        ErrorKind::MissingRequiredArgument => {
            let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg) else {
                return None;
            };
            let lacks_scenario = missing.iter().any(|argument| argument.starts_with("<SCENARIO"));
            lacks_scenario
                .then_some("for example shopping-cart; `cartwheel sim list` shows all built-in scenarios")
        }
        ErrorKind::ValueValidation => {
            let number = error.source()?.downcast_ref::<ParseIntError>()?;
            matches!(number.kind(), IntErrorKind::InvalidDigit | IntErrorKind::Empty)
                .then_some("use an integer, such as 42")
        }
        _ => None,
    }
}
