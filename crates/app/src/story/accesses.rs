//! Explains a mistake of an application by the reads and writes that led to it.
//!
//! The chain begins with the last read of the visit that has failed. It then goes to the write that this read has returned, to the read
//! on which that write rests, and to the concurrent writes that it has found. Dots and contexts link them, not times.

use cartwheel_core::Key;
use cartwheel_core::datatype::MergedValue;
use cartwheel_core::version::{Context, Dot};
use cartwheel_sim::internal::cause::Cause;

#[derive(Clone, Debug)]
pub struct Access {
    pub who: String,
    pub at_ns: u64,
    pub key: Key,
    /// The words for a write, such as `wrote 3`. A read has none.
    pub change: Option<String>,
    /// A change of a data type has no context here, because it replaces nothing.
    pub context: Option<Context>,
    pub result: Option<Found>,
}

/// The response to a request that has succeeded.
#[derive(Clone, Debug)]
pub struct Found {
    pub words: String,
    pub versions: Vec<Dot>,
    pub dot: Option<Dot>,
    pub is_data_type: bool,
}

impl Found {
    pub fn new(answer: &cartwheel_core::Answer, words: String) -> Self {
        let versions = answer.siblings.versions().iter().map(|version| version.dot).collect();
        Self {
            words,
            versions,
            dot: answer.dot,
            is_data_type: MergedValue::of_any(&answer.siblings).is_some(),
        }
    }
}

impl Access {
    fn at(&self) -> String {
        format!("{:.4} s", self.at_ns as f64 / 1e9)
    }

    fn dot(&self) -> Option<Dot> {
        self.result.as_ref()?.dot
    }

    fn has_read(&self, other: &Self) -> bool {
        self.context.as_ref().zip(other.dot()).is_some_and(|(context, dot)| context.0.contains(dot))
    }

    fn deed(&self) -> String {
        format!("{} {} at {}", self.who, self.change.as_deref().unwrap_or("read"), self.at())
    }
}

pub fn explain(accesses: &[Access], who: &str, cause: &mut Cause) -> Option<()> {
    let (read, found) = last_read(accesses, |it| it.who == who)?;
    let Access { key, .. } = &accesses[read];
    cause.say(format!("It had read {key} at {}, and got {}", accesses[read].at(), found.words));
    let writes =
        || accesses[..read].iter().enumerate().filter(|(_, it)| it.key == *key && it.change.is_some());
    let failed = writes().rev().find(|(_, it)| it.result.is_none());
    if found.is_data_type || found.versions.len() != 1 {
        concurrent(accesses, found, cause);
    } else if let Some((write, _)) = writes().find(|(_, it)| it.dot() == Some(found.versions[0])) {
        replacement(accesses, write, cause);
    }
    let (_, failed) = failed?;
    cause
        .say(format!("{} and got no acknowledgement, but such a write may still take effect", failed.deed()));
    Some(())
}

fn last_read(accesses: &[Access], is_wanted: impl Fn(&Access) -> bool) -> Option<(usize, &Found)> {
    let mut reads = accesses.iter().enumerate().rev().filter(|(_, it)| it.change.is_none() && is_wanted(it));
    reads.find_map(|(index, it)| Some((index, it.result.as_ref()?)))
}

/// Follows the writes that each replaced one value, back to the last one that has replaced siblings.
fn replacement(accesses: &[Access], last: usize, cause: &mut Cause) -> Option<()> {
    let mut write = last;
    loop {
        let own = &accesses[write];
        let Some((_, found)) = last_read(&accesses[..write], |it| it.who == own.who && it.key == own.key)
        else {
            break;
        };
        let replaces_all =
            own.context.as_ref().is_some_and(|it| found.versions.iter().all(|dot| it.0.contains(*dot)));
        if replaces_all && found.versions.len() > 1 {
            let link = if write == last {
                "That value is there because"
            } else {
                "That value builds on an earlier one:"
            };
            cause.say(format!("{link} {}, which replaced all that it had read: {}", own.deed(), found.words));
            return concurrent(accesses, found, cause);
        }
        let is_read = |it: &Access| {
            it.key == own.key && replaces_all && it.dot().is_some_and(|dot| found.versions == [dot])
        };
        let Some(earlier) = accesses[..write].iter().position(is_read) else { break };
        write = earlier;
    }
    cause.say(format!("That value is there because {}", accesses[last].deed()));
    Some(())
}

fn concurrent(accesses: &[Access], found: &Found, cause: &mut Cause) -> Option<()> {
    let mut writers = accesses.iter().filter(|it| it.dot().is_some_and(|dot| found.versions.contains(&dot)));
    let (one, other) = (writers.next()?, writers.next()?);
    let is_concurrent = !found.is_data_type && !one.has_read(other) && !other.has_read(one);
    is_concurrent.then(|| {
        cause.say(format!(
            "Siblings are the values of concurrent writes, which the store keeps for the reader to reconcile: {}, and {} without \
             having read that",
            one.deed(),
            other.deed()
        ));
    })
}
