//! Copies settings between the configuration file and the core.

use std::time::Duration;

/// A setting of the core that the file writes as a `T`.
pub(super) trait CoreSetting<T> {
    fn set(&mut self, value: T);

    fn file_value(&self) -> Option<T>;
}

impl<T: Copy> CoreSetting<T> for T {
    fn set(&mut self, value: T) {
        *self = value;
    }

    fn file_value(&self) -> Option<T> {
        Some(*self)
    }
}

impl CoreSetting<u64> for Option<u64> {
    fn set(&mut self, limit: u64) {
        *self = Some(limit);
    }

    fn file_value(&self) -> Option<u64> {
        *self
    }
}

impl CoreSetting<u64> for Duration {
    fn set(&mut self, ms: u64) {
        *self = Self::from_millis(ms);
    }

    fn file_value(&self) -> Option<u64> {
        Some(self.as_nanos().div_ceil(1_000_000) as u64)
    }
}

/// Zero turns the setting off.
impl CoreSetting<u64> for Option<Duration> {
    fn set(&mut self, ms: u64) {
        *self = (ms > 0).then(|| Duration::from_millis(ms));
    }

    fn file_value(&self) -> Option<u64> {
        self.unwrap_or_default().file_value()
    }
}

/// Declares the struct of the file. A key followed by `=> field` sets that field of the core's `Config`,
/// which also provides its default and range. `where` gives the range of another key.
macro_rules! config_file {
    (
        $(#[$attribute:meta])*
        pub struct $name:ident {
            $($(#[$key_attribute:meta])* pub $key:ident: $type:ty $(=> $field:ident)? $(where $range:expr)?,)*
        }
    ) => {
        $(#[$attribute])*
        pub struct $name {
            $($(#[$key_attribute])* pub $key: $type,)*
        }

        impl $name {
            /// The fields of the core's `Config` that a file can set.
            pub const CORE_SETTINGS: &[&str] = &[$($(stringify!($field),)?)*];

            fn check_ranges(&self) -> Result<(), ConfigError> {
                $(
                    $(let setting = Setting::named(stringify!($field)).expect("the field has a tag");
                    check_range(stringify!($key), json!(self.$key).as_u64(), setting.range())?;)?
                    $(check_range(stringify!($key), json!(self.$key).as_u64(), $range)?;)?
                )*
                Ok(())
            }

            fn copy_to(&self, core: &mut Config) {
                $($(if let Some(value) = self.$key {
                    core.$field.set(value);
                })?)*
            }

            /// States the settings of `core`.
            pub fn copy_from(&mut self, core: &Config) {
                $($(self.$key = core.$field.file_value();)?)*
            }
        }
    };
}

pub(super) use config_file;
