//! The read policies that scenarios can select: the built-in ones, and those registered by a program.

use cartwheel_core::read_policy::{NamedPolicy, StatefulReadPolicy};
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

static REGISTERED: Mutex<Vec<NamedPolicy>> = Mutex::new(Vec::new());

/// The value of `cluster.read_policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadPolicySpec {
    /// A get asks all homes.
    #[default]
    AllAtOnce,
    /// A get asks the R fastest homes, and the others only if those are slow or fail.
    Hedged,
    /// A custom policy. A file can select it once it is [registered](register_read_policy).
    Own(NamedPolicy),
}

/// Registers `P`, so that scenarios subsequently parsed by this process can select it with
/// `read_policy = "NAME"`.
///
/// # Panics
///
/// Panics if another policy has this name.
pub fn register_read_policy<P: StatefulReadPolicy + Default + 'static>(name: &'static str) {
    let is_taken = ReadPolicySpec::all().iter().any(|policy| policy.name() == name);
    assert!(!is_taken, "there is already a read policy named `{name}`");
    REGISTERED.lock().push(NamedPolicy::of::<P>(name));
}

impl ReadPolicySpec {
    fn all() -> Vec<Self> {
        let mut all = vec![Self::AllAtOnce, Self::Hedged];
        all.extend(REGISTERED.lock().iter().copied().map(Self::Own));
        all
    }

    fn name(self) -> &'static str {
        match self {
            Self::AllAtOnce => "all_at_once",
            Self::Hedged => "hedged",
            Self::Own(policy) => policy.name,
        }
    }
}

impl Serialize for ReadPolicySpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for ReadPolicySpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        let all = Self::all();
        if let Some(policy) = all.iter().find(|policy| policy.name() == name) {
            return Ok(*policy);
        }

        let name = name.escape_debug();
        let known: Vec<String> = all.iter().map(|policy| format!("`{}`", policy.name())).collect();
        let known = known.join(", ");
        Err(de::Error::custom(format!(
            "unknown variant `{name}`, expected one of {known}; a custom policy runs only in the program \
             that defines it"
        )))
    }
}
