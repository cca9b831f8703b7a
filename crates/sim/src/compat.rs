//! The released API, as far as Cartwheel itself no longer uses it, and the conversions to and from it.
//!
//! A public enum, or a struct with only public fields, cannot grow without breaking programs. So each such type that has to grow
//! exists twice. The project uses the open one from [`crate::internal`]. Programs get the frozen copy from this module, whose
//! functions convert their arguments, and call those of the simulator.

pub mod application;
pub mod cause;
pub mod checks;
pub mod corpus;
pub mod deprecated;
pub mod faults;
pub mod former_names;
pub mod fuzz;
mod methods;
pub mod nemesis;
pub mod observers;
pub mod scenario;
pub mod shrink;
pub mod swarm;
pub mod trace;

/// Reads and writes a frozen type as its open one, so that there is one definition of the format.
macro_rules! serde_as_open {
    ($frozen:ty) => {
        impl serde::Serialize for $frozen {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                Clone::clone(self).into_open().serialize(serializer)
            }
        }

        impl<'de> serde::Deserialize<'de> for $frozen {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                Self::from_open(serde::Deserialize::deserialize(deserializer)?).ok_or_else(|| {
                    serde::de::Error::custom("it has a newer fault or counter; read it as a `ScenarioFile`")
                })
            }
        }
    };
}

use serde_as_open;
