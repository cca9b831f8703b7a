//! Resolves the properties that apply to a request, from those of its bucket, its bucket type and the node.

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use super::numbers::{NumberProp, Numbers};
use super::props::{Bucket, Props};
use super::quorum::Quorum;
use super::types::Datatype;
use crate::model::key::Key;
use crate::model::membership::{Cluster, Register};
use crate::model::version::Policy;

/// With up to this many buckets with properties, a key's bucket is found by linear scan instead of a map
/// lookup.
const BUCKETS_SCANNED_MAX: usize = 8;

/// The properties in effect for a bucket: its own, falling back to its type's and then to the node's
/// settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EffectiveProps {
    /// The number of homes that a request contacts.
    pub n: u8,
    pub r: Quorum,
    pub w: Quorum,
    pub pr: Quorum,
    pub pw: Quorum,
    pub dw: Quorum,
    pub node_confirms: u8,
    pub notfound_ok: bool,
    pub basic_quorum: bool,
    pub policy: Policy,
    /// `None` if the values are plain data.
    pub datatype: Option<Datatype>,
    pub hll_precision: u8,
    pub write_once: bool,
    pub numbers: Numbers,
}

impl EffectiveProps {
    /// Returns the time to live of a write in seconds, or 0 for no expiry.
    pub fn ttl(&self) -> u32 {
        self.numbers.or_default(NumberProp::Ttl)
    }

    /// Returns these properties, overridden by those that are set in `props`.
    #[must_use]
    pub fn with(&self, props: &Props) -> Self {
        Self {
            n: props.n_val.unwrap_or(self.n),
            r: props.r.unwrap_or(self.r),
            w: props.w.unwrap_or(self.w),
            pr: props.pr.unwrap_or(self.pr),
            pw: props.pw.unwrap_or(self.pw),
            dw: props.dw.unwrap_or(self.dw),
            node_confirms: props.node_confirms.unwrap_or(self.node_confirms),
            notfound_ok: props.notfound_ok.unwrap_or(self.notfound_ok),
            basic_quorum: props.basic_quorum.unwrap_or(self.basic_quorum),
            policy: self.policy_with(props, None),
            datatype: props.datatype.or(self.datatype),
            hll_precision: props.hll_precision.unwrap_or(self.hll_precision),
            write_once: props.write_once.unwrap_or(self.write_once),
            numbers: props.numbers.over(self.numbers),
        }
    }

    /// Returns the policy once `props` are applied. `inherited` supplies `allow_mult`, which cannot be
    /// recovered from a last-write-wins policy.
    fn policy_with(&self, props: &Props, inherited: Option<&Props>) -> Policy {
        let last_write_wins = props
            .last_write_wins
            .unwrap_or(self.policy == Policy::LastWriteWins);
        let allow_mult = props
            .allow_mult
            .or(inherited.and_then(|inherited| inherited.allow_mult));
        let allow_mult = allow_mult.unwrap_or(self.policy != Policy::OneValue);
        let write_once = props.write_once.unwrap_or(self.write_once);

        if last_write_wins {
            Policy::LastWriteWins
        } else if allow_mult && !write_once {
            Policy::KeepSiblings
        } else {
            Policy::OneValue
        }
    }
}

impl Cluster {
    /// Overlays the properties of `key`'s bucket type and bucket on `defaults`, the node's settings.
    pub fn effective_props(&self, key: &Key, defaults: &EffectiveProps) -> EffectiveProps {
        self.combine_props(key.bucket_type(), self.bucket_props(key), defaults)
    }

    fn combine_props(
        &self,
        bucket_type: &[u8],
        own: Option<&Register<Props>>,
        defaults: &EffectiveProps,
    ) -> EffectiveProps {
        let of_type = self.effective_props_of_type(bucket_type, defaults);
        let Some(Register { value: own, .. }) = own else {
            return of_type;
        };

        EffectiveProps {
            policy: of_type.policy_with(own, self.props_of_type(bucket_type)),
            // These two come from the bucket type, even if they were set for a bucket of the default type.
            datatype: of_type.datatype,
            write_once: of_type.write_once,
            ..self.within_n(of_type.with(own))
        }
    }

    /// Returns the `n_val` that an operator has given the bucket of `key`, or else its type.
    pub(crate) fn n_val_of(&self, key: &Key) -> Option<u8> {
        let own = self.bucket_props(key).and_then(|register| register.value.n_val);
        own.or_else(|| self.props_of_type(key.bucket_type())?.n_val)
    }

    fn bucket_props(&self, key: &Key) -> Option<&Register<Props>> {
        // A lookup has to copy the names, so with few buckets a linear scan is faster.
        if self.props.len() > BUCKETS_SCANNED_MAX {
            return self.props.get(&Bucket::of(key));
        }
        self.props
            .iter()
            .find(|(bucket, _)| bucket.contains(key))
            .map(|(_, register)| register)
    }

    pub fn effective_props_of(&self, bucket: &Bucket, defaults: &EffectiveProps) -> EffectiveProps {
        self.combine_props(&bucket.bucket_type, self.props.get(bucket), defaults)
    }

    /// Returns the effective properties of the buckets of a type that have no properties of their own.
    pub fn effective_props_of_type(&self, name: &[u8], defaults: &EffectiveProps) -> EffectiveProps {
        // The node's settings have the N with which the cluster was bootstrapped, which may have been raised.
        let n = if defaults.n == self.n {
            self.homes_per_key()
        } else {
            defaults.n
        };
        let defaults = &EffectiveProps { n, ..*defaults };
        if name == Key::DEFAULT_TYPE {
            return *defaults;
        }

        // The type's creator decides how concurrent versions are handled. Until this node learns of that
        // decision, it keeps all versions.
        let defaults = EffectiveProps {
            policy: Policy::KeepSiblings,
            ..*defaults
        };
        self.props_of_type(name)
            .map_or(defaults, |of_type| self.within_n(defaults.with(of_type)))
    }

    /// Caps `n_val`, which can be too high if it was set during an increase of N that was then cancelled.
    fn within_n(&self, props: EffectiveProps) -> EffectiveProps {
        EffectiveProps {
            n: props.n.min(self.homes_per_key()),
            ..props
        }
    }

    /// Returns the range of home counts with which `key` may have been written, given that its bucket
    /// currently has `n` homes.
    pub(crate) fn home_counts_of_key(&self, key: &Key, n: u8) -> RangeInclusive<u8> {
        self.home_counts(key.bucket_type(), key.bucket(), self.bucket_props(key), n)
    }

    pub(crate) fn home_counts_of_bucket(&self, bucket: &Bucket, n: u8) -> RangeInclusive<u8> {
        self.home_counts(&bucket.bucket_type, &bucket.name, self.props.get(bucket), n)
    }

    /// Returns whether some key may have been written to fewer than N homes.
    pub fn has_had_fewer_homes(&self, defaults: &EffectiveProps) -> bool {
        let of_types = self.types.keys().map(|name| Bucket {
            bucket_type: name.clone(),
            name: Vec::new(),
        });
        of_types.chain(self.props.keys().cloned()).any(|bucket| {
            let n = self.effective_props_of(&bucket, defaults).n;
            *self.home_counts_of_bucket(&bucket, n).start() < self.homes_per_key()
        })
    }

    /// Returns the range of home counts that a bucket may have had.
    ///
    /// Properties do not record what they replaced, so any count is possible once a later setting has
    /// changed `n_val`, or two have conflicted. Before its first setting, a bucket had the home count of its
    /// type or of the cluster.
    fn home_counts(
        &self,
        bucket_type: &[u8],
        name: &[u8],
        own: Option<&Register<Props>>,
        n: u8,
    ) -> RangeInclusive<u8> {
        let of_type = self.types.get(bucket_type).map(|bucket_type| &bucket_type.props);
        let was_replaced = |register: Option<&Register<Props>>, name| {
            register.is_some_and(|register| self.may_have_changed_homes(bucket_type, name, register))
        };
        // The empty bucket name stands for the type itself.
        if was_replaced(of_type, &b""[..]) || was_replaced(own, name) {
            return 1..=self.homes_per_get();
        }

        let inherited = of_type
            .and_then(|register| register.value.n_val)
            .unwrap_or(u8::MAX)
            .min(self.homes_per_get());
        n.min(inherited)..=n.max(inherited)
    }
}
