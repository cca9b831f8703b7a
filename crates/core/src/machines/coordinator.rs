//! The coordinator's side of gets, puts and listings. [`quorum`] decides when enough nodes have replied.

mod conditional;
pub(crate) mod copy_checks;
mod forward;
mod get;
pub(crate) mod history_checks;
mod listings;
mod offers;
mod patience;
mod put;
pub(crate) mod recent_puts;
mod remote_puts;
mod request_memory;
pub(crate) mod retry_checks;

pub(crate) use self::conditional::{ConditionalPut, ReadPurpose};
pub(crate) use self::forward::{ForwardedPuts, is_first_home};
pub(crate) use self::get::{GetCaller, GetResult, Gets, SloppyReads};
pub(crate) use self::listings::Listings;
pub(crate) use self::offers::Offers;
pub(crate) use self::put::{PutRequest, Puts, answer_caller};
