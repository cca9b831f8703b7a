//! Macros for the request types: setters for common options, and support for `await`.

use std::time::Duration;

/// Saturates at the protocol's maximum.
pub(crate) fn to_milliseconds(timeout: Duration) -> u32 {
    u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX)
}

/// Rounds up, because 0 means no expiry. Saturates at the protocol's maximum of 136 years.
pub(crate) fn to_seconds(time: Duration) -> u32 {
    u32::try_from(time.as_nanos().div_ceil(1_000_000_000)).unwrap_or(u32::MAX)
}

/// Defines a setter for each option of a request. The name of the option is also the name of its field in the
/// message; the kind (`quorum`, `switch`, `count`, `seconds` or `timeout`) determines the parameter.
/// After `in FIELD;`, the setters write to that field instead of `message`.
macro_rules! setters {
    (in $field:ident; $($(#[$doc:meta])* $name:ident: $kind:tt),+ $(,)?) => {
        $(setters!(@ $field $(#[$doc])* $name $kind);)+
    };
    ($($(#[$doc:meta])* $name:ident: $kind:tt),+ $(,)?) => {
        $(setters!(@ message $(#[$doc])* $name $kind);)+
    };
    (@ $field:ident $(#[$doc:meta])* $name:ident quorum) => {
        $(#[$doc])*
        pub fn $name(mut self, quorum: impl Into<$crate::Quorum>) -> Self {
            self.$field.$name = Some(quorum.into().code());
            self
        }
    };
    (@ $field:ident $(#[$doc:meta])* $name:ident switch) => {
        $(#[$doc])*
        pub fn $name(mut self, on: bool) -> Self {
            self.$field.$name = Some(on);
            self
        }
    };
    (@ $field:ident $(#[$doc:meta])* $name:ident count) => {
        $(#[$doc])*
        pub fn $name(mut self, count: u8) -> Self {
            self.$field.$name = Some(count.into());
            self
        }
    };
    (@ $field:ident $(#[$doc:meta])* $name:ident seconds) => {
        $(#[$doc])*
        pub fn $name(mut self, time: std::time::Duration) -> Self {
            self.$field.$name = Some($crate::options::to_seconds(time));
            self
        }
    };
    (@ $field:ident $(#[$doc:meta])* $name:ident timeout) => {
        $(#[$doc])*
        pub fn $name(mut self, timeout: std::time::Duration) -> Self {
            self.$field.$name = Some($crate::options::to_milliseconds(timeout));
            self.timeout = Some(timeout);
            self
        }
    };
}

macro_rules! awaited {
    ($request:ty => $output:ty) => {
        impl std::future::IntoFuture for $request {
            type Output = Result<$output, $crate::Error>;
            type IntoFuture = std::pin::Pin<Box<dyn Future<Output = Self::Output> + Send>>;

            fn into_future(self) -> Self::IntoFuture {
                Box::pin(self.send())
            }
        }
    };
}

pub(crate) use {awaited, setters};
