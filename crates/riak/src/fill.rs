//! Defines the option `fill` of gets, which Riak does not have.

/// Says whether fallbacks without the key may fill the quorum of a get while homes cannot be reached. Such a get can miss a
/// value, so a client that goes on to write must know what that would cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub enum Fill {
    /// The settings of the node decide.
    Default = 0,
    /// A delete needs this, because it would leave a missed value in place.
    Never = 1,
    /// The bucket must keep siblings. In any other, the next write would discard a missed value.
    WithSiblings = 2,
}
