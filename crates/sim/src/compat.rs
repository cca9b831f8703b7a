//! The parts of the released API that Cartwheel itself does not use, and conversions to and from them.
//!
//! A public enum, or a struct with only public fields, cannot be extended without breaking callers. Each such
//! type that needs to grow therefore exists twice. The project uses the *open* one in [`crate::internal`],
//! and callers get the *frozen* copy in this module. The functions here convert their arguments and delegate
//! to the simulator.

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

pub use crate::explain::page;

/// Serializes a frozen type through its open counterpart, so that the format is defined only once.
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
