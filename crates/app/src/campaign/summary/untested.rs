//! Fails a campaign whose runs have passed, but have left a part of the test untested.

use cartwheel_sim::words::counted;

use super::Summary;
use crate::campaign::Failure;
use crate::gateway::Traffic;
use crate::program::{CHECK, Definition, SETUP};

/// If so many seeds have left a visit untested, more are unlikely to help.
const SEEDS_ENOUGH: u64 = 20;

impl Summary {
    /// Returns the summary, or a failure if the runs left some part of the application untested.
    pub(in crate::campaign) fn checked(self, definition: &Definition) -> Result<Self, Box<Failure>> {
        match self.complaint(definition) {
            Some(complaint) => Err(complaint.into()),
            None => Ok(self),
        }
    }

    /// Returns whether these runs are enough for a verdict.
    pub(in crate::campaign) fn may_end_early(&self, definition: &Definition) -> bool {
        self.seeds >= SEEDS_ENOUGH || self.complaint(definition).is_none()
    }

    /// Says what the runs have left untested.
    fn complaint(&self, definition: &Definition) -> Option<String> {
        let seeds = counted(self.seeds as usize, "seed");
        let untested = |name: &str, why| format!("The test has not checked `{name}`: in {seeds}, it {why}");
        let is_replay = self.plan.as_ref().is_some_and(|plan| plan.is_replay);

        for name in definition.task_names() {
            if (!is_replay || [SETUP, CHECK].contains(&name))
                && let Some(why) = self.why_unsuccessful(name)
            {
                return Some(untested(name, why));
            }
        }
        if is_replay {
            return None;
        }

        if let Some(why) = self.why_nothing_is_tested(definition) {
            return Some(format!("The test has checked nothing: in {seeds}, {why}."));
        }
        let mut visits = definition.visits.iter();
        visits.find_map(|name| Some(untested(name, self.why_ineffective(name, definition)?)))
    }

    fn why_unsuccessful(&self, name: &str) -> Option<String> {
        if let Some(done @ 1..) = self.visits.get(name) {
            let Traffic {
                requests, answers, ..
            } = self.traffic[name];
            return (answers == 0 && requests >= *done).then(|| {
                format!("sent {requests} requests, which all failed; propagate its errors to see why")
            });
        }

        Some(match self.first_errors.get(name) {
            Some((_, error)) => format!("always ended with an error, such as: {error}"),
            None if self.crashes.contains_key(name) => "always crashed; lower the crash probability".into(),
            None if name == CHECK => {
                "never started, because the replicas never converged; use a scenario that repairs them".into()
            }
            None => "never started; use a longer scenario, or more seeds".into(),
        })
    }

    fn why_nothing_is_tested(&self, definition: &Definition) -> Option<&'static str> {
        let mut all = Traffic::default();
        for name in &definition.visits {
            all += self.traffic[name];
        }

        // A test may do its work in the setup or the check, and have visits that only ping.
        let has_answers = self.traffic.values().any(|traffic| traffic.answers > 0);
        match all {
            Traffic {
                answers: 0, contacts, ..
            } if contacts == 0 || !has_answers => Some(
                "no visit read or wrote any data. The visits may not be using a client, or may be swallowing its errors",
            ),
            Traffic {
                writes: 1..,
                answered_writes: 0,
                ..
            } => Some("all writes by visits failed. Propagate their errors to see why"),
            _ => None,
        }
    }

    /// Says why the visit `name` has done nothing, although it has ended without an error.
    fn why_ineffective(&self, name: &String, definition: &Definition) -> Option<String> {
        let Traffic {
            requests,
            contacts,
            writes,
            answered_writes,
            ..
        } = self.traffic[name];
        if answered_writes == 0 && writes >= self.visits[name] {
            return Some(format!(
                "sent {writes} writes, which all failed; propagate its errors to see why"
            ));
        }
        if requests > 0 || contacts > 0 || definition.allows_no_requests.contains(name) {
            return None;
        }

        let (cause, option) = if definition.is_command {
            ("It may return early, or use real nodes", "--allow-no-requests")
        } else {
            ("It may always return early", "`allow_no_requests`")
        };
        Some(format!(
            "never sent a request. {cause}. If it needs no request, name it in {option}"
        ))
    }
}
