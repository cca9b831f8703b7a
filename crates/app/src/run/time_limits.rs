//! Ends or suspends the tasks that take too long, and lets a sleeping check skip ahead.

use cartwheel_sim::application::Cluster;

use super::{CHECK_SLEEP_NS_MAX, Run, SECOND_NS, VISIT_NS_MAX, WATCH};
use crate::program::{CHECK, Event};

/// How long background tasks keep running after the last visit, and after the check. A task that writes
/// forever would keep the replicas from converging.
const BACKGROUND_NS_MAX: u64 = 10 * SECOND_NS;

/// After this time without a request, the nodes are paused while the check sleeps, so that days pass quickly.
const IDLE_NS_MAX: u64 = 60 * SECOND_NS;
/// A check that wakes up this often without a request is polling for something that never happens.
const SKIPS_MAX: u32 = 5_000;

impl Run<'_> {
    /// Enforces the time limits of visits and background tasks. Runs periodically while there is work.
    pub(super) fn watch(&mut self, cluster: &mut Cluster<'_, '_>) {
        self.kill_crashed_visits(cluster);

        let late = self
            .tasks
            .values()
            .find(|(_, began_ns)| cluster.now_ns() > began_ns + VISIT_NS_MAX);
        if let Some((task, _)) = late {
            let message = "it has not ended after ten simulated minutes. It sleeps that long, retries a \
                request forever, or waits for something that is not simulated, such as a thread or a \
                socket of its own";
            self.story
                .note(cluster.now_ns(), task.client, || "is still running".into());
            self.fail(task.label(), "its time limit", message.into());
        }

        let are_visits_over = self.waiting.is_none() && self.tasks.is_empty() && !cluster.may_begin_visits();
        if are_visits_over && cluster.now_ns() > self.last_end_ns + BACKGROUND_NS_MAX {
            self.suspend_background_tasks();
        }

        self.is_watching = self.has_work();
        if self.is_watching {
            let after_ns = self.skip_sleep(cluster).unwrap_or(SECOND_NS);
            cluster.wake(WATCH, after_ns);
        }
    }

    fn kill_crashed_visits(&mut self, cluster: &mut Cluster<'_, '_>) {
        for client in self.gateway.faults.overdue(cluster.now_ns()) {
            self.step(cluster, Event::Kill(client));
            if self.tasks.contains_key(&client) {
                self.gateway.faults.end(client);
                self.story.note(cluster.now_ns(), client, || {
                    "keeps retrying, so it is reconnected".into()
                });
            }
        }
    }

    fn suspend_background_tasks(&mut self) {
        if self.held_inputs.is_none() && !self.gateway.has_late_writes() {
            self.held_inputs = Some(Vec::new());
        }
    }

    /// Pauses the nodes until just after the next timer, if the check is only sleeping. Returns the length of
    /// the pause.
    fn skip_sleep(&mut self, cluster: &mut Cluster<'_, '_>) -> Option<u64> {
        let now_ns = cluster.now_ns();
        let (_, began_ns) = self.tasks.values_mut().find(|(task, _)| task.name == CHECK)?;
        let wake_ns = self.gateway.next_wake_ns()?;
        if now_ns < self.gateway.last_request_ns + IDLE_NS_MAX
            || wake_ns > CHECK_SLEEP_NS_MAX
            || self.skips == SKIPS_MAX
        {
            return None;
        }

        self.skips += 1;
        // The next call must come before the nodes resume, so that it can extend their pause.
        let skipped_ns = wake_ns.saturating_sub(now_ns) + 1;
        cluster.pause_until(now_ns + skipped_ns + 1);
        // The skipped time does not count towards the check's time limit.
        *began_ns += skipped_ns;
        Some(skipped_ns)
    }
}
