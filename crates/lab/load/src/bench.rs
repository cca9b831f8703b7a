//! Loads records into a cluster, then runs one or more bursts of operations.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::codec::Codec;
use crate::error::Error;
use crate::keys::Chooser;
use crate::node_check;
use crate::operation::{RequestGenerator, Work};
use crate::plan::Plan;
use crate::records::Records;
use crate::schedule::{Loop, Schedule};
use crate::servers::{self, CpuUsage};
use crate::tally::{NEVER_SENT, Tally};
use crate::target::Target;
use crate::values::Values;
use crate::watch::{Event, EventHandler};
use crate::worker::{Worker, WorkerContext};
use crate::workload::Kind;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// Results over time are counted in slices: `SLICES_MAX` for each phase, unless they would be shorter than
/// this.
const SLICE_MIN: Duration = Duration::from_millis(100);
const SLICES_MAX: u32 = 100;

pub(crate) struct Bench<'a> {
    pub target: &'a Target,
    pub plan: &'a Plan,
    pub codec: Codec,
    pub records: Records,
    /// The number of records at the end of the load phase.
    pub initial_records: u64,
    pub loaded: Option<Burst>,
    values: Values,
    pids: Vec<i32>,
}

/// The results of one phase: the load, or a burst of operations.
#[derive(Clone, Debug)]
pub(crate) struct Burst {
    pub tally: Tally,
    pub took: Duration,
    pub cpu: CpuUsage,
}

impl Burst {
    /// Returns the total server CPU time per successful operation.
    pub fn server_cpu(&self) -> Option<Duration> {
        let total: Duration = self.cpu.servers.as_ref()?.iter().map(|server| server.cpu).sum();
        Some(total.div_f64(self.tally.succeeded().max(1) as f64))
    }

    pub fn rate(&self) -> f64 {
        self.tally.succeeded() as f64 / self.took.as_secs_f64().max(f64::EPSILON)
    }

    pub fn append(&mut self, later: &Self) {
        self.tally.append(&later.tally);
        self.took += later.took;
        self.cpu = self.cpu.combine(&later.cpu, Duration::saturating_add);
    }
}

impl<'a> Bench<'a> {
    /// Checks the nodes and loads the records. `run` is included in new keys and in a new bucket's name, to
    /// keep them distinct from those of other runs.
    pub fn prepare(
        target: &'a Target,
        plan: &'a Plan,
        run: u64,
        watch: EventHandler<'_>,
    ) -> Result<Self, Error> {
        let codec = Codec {
            protocol: target.protocol,
            bucket: plan.bucket.clone().unwrap_or_else(|| format!("bench-{run:016x}")),
            bucket_type: plan.bucket_type.clone(),
            host: target.host().to_owned(),
            timeout: plan.timeout,
        };
        node_check::check_nodes(target, &codec, watch)?;

        let values = Values::new(&plan.sizes, &mut SmallRng::seed_from_u64(plan.seed));
        let pids = if plan.pids.is_empty() {
            servers::listening_at(&target.addresses)
        } else {
            plan.pids.clone()
        };
        let records = Records::new(plan.records, run, plan.workload.has(Kind::Update));
        let mut bench = Self {
            target,
            plan,
            codec,
            records,
            initial_records: 0,
            loaded: None,
            values,
            pids,
        };

        let count = match plan.load_time_max {
            None => plan.records,
            Some(duration) => bench.load(duration, watch)?,
        };
        if count < plan.records {
            let note = format!(
                "{count} of {} records were loaded in time; the run uses only those",
                plan.records
            );
            watch(Event::Note(note));
        }

        bench.records = bench.records.with_loaded(count);
        bench.initial_records = count;
        Ok(bench)
    }

    /// Writes records for at most `duration`, and returns how many there are.
    fn load(&mut self, duration: Duration, watch: EventHandler<'_>) -> Result<u64, Error> {
        let clients = self.plan.clients as u64;
        let schedule = Schedule::new(Loop::Closed, clients, Duration::ZERO, duration, self.plan.records);
        let work = Work::Load {
            may_exist: self.plan.bucket.is_some(),
        };

        let loaded = self.run_phase("load", &work, &schedule, watch)?;
        if loaded.tally.succeeded() == 0 {
            return Err(Error::NothingLoaded {
                errors: loaded.tally.errors,
            });
        }
        self.loaded = Some(loaded);
        Ok(self.records.count())
    }

    /// Runs one burst, with the plan's duration and number of operations divided by `parts`.
    pub fn burst(&self, name: &str, parts: u32, watch: EventHandler<'_>) -> Result<Burst, Error> {
        let Plan {
            pace,
            clients,
            warmup,
            duration,
            operations_max,
            ..
        } = *self.plan;
        let operations_max = operations_max.div_ceil(parts.into());
        let schedule = Schedule::new(pace, clients as u64, warmup, duration / parts, operations_max);
        self.run_phase(name, &Work::Mix(self.plan.workload.clone()), &schedule, watch)
    }

    fn run_phase(
        &self,
        name: &str,
        work: &Work,
        schedule: &Schedule,
        watch: EventHandler<'_>,
    ) -> Result<Burst, Error> {
        let (mut tally, cpu_after_warmup) = self.run_workers(name, work, schedule, watch)?;
        let never_sent = schedule.unsent();
        tally.failed += never_sent;
        if never_sent > 0 {
            tally.count_error(NEVER_SENT, never_sent);
        }

        // A burst that reached the operation limit ended with its last operation.
        let reached_maximum = tally.succeeded() + tally.failed >= schedule.operations_max;
        let took = if reached_maximum {
            tally.last
        } else {
            tally.last.max(schedule.end - schedule.warmup)
        };
        let cpu = CpuUsage::now(&self.pids).combine(&cpu_after_warmup, Duration::saturating_sub);
        Ok(Burst { tally, took, cpu })
    }

    /// Returns the sum of the threads' tallies, and the CPU usage at the end of the warm-up.
    fn run_workers(
        &self,
        name: &str,
        work: &Work,
        schedule: &Schedule,
        watch: EventHandler<'_>,
    ) -> Result<(Tally, CpuUsage), Error> {
        let context = WorkerContext {
            schedule,
            codec: &self.codec,
            began: Instant::now(),
            pipeline: self.plan.pipeline,
            succeeded: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        };
        let planned = schedule.end - schedule.warmup;
        let slice = (planned / SLICES_MAX).max(SLICE_MIN);
        let slices = planned.div_duration_f64(slice).ceil() as usize;

        let (tallies, cpu_after_warmup) = std::thread::scope(|scope| {
            // Each thread owns a sender, so the channel closes when all have finished.
            let (running, all_finished) = mpsc::channel::<()>();
            let mut threads = Vec::new();
            for thread in 0..self.plan.threads {
                let running = running.clone();
                let context = &context;
                let tally = Tally::new(slice, slices);
                let clients = (thread..self.plan.clients).step_by(self.plan.threads);
                let generator = self.request_generator(work, thread);
                threads.push(scope.spawn(move || {
                    let _running = running;
                    Worker::new(context, generator, &self.target.addresses, clients, tally)?.run()
                }));
            }
            drop(running);

            let cpu_after_warmup = self.watch_progress(name, &context, &all_finished, watch);
            let tallies = threads
                .into_iter()
                .map(|thread| thread.join().expect("no worker panics"));
            (tallies.collect::<Result<Vec<_>, _>>(), cpu_after_warmup)
        });

        let mut tally = Tally::new(slice, slices);
        for thread_tally in &tallies.map_err(Error::Machine)? {
            tally.add(thread_tally);
        }
        Ok((tally, cpu_after_warmup))
    }

    fn request_generator(&self, work: &Work, thread: usize) -> RequestGenerator<'_> {
        let chooser = Chooser::new(self.plan.popularity, thread, self.plan.threads);
        let seed = self.plan.seed.wrapping_add(thread as u64);
        RequestGenerator::new(work.clone(), &self.records, self.values.clone(), chooser, seed)
    }

    /// Reports progress until all threads have finished. Returns the CPU usage at the end of the warm-up.
    fn watch_progress(
        &self,
        name: &str,
        context: &WorkerContext<'_>,
        all_finished: &mpsc::Receiver<()>,
        watch: EventHandler<'_>,
    ) -> CpuUsage {
        let warmup = context.schedule.warmup;
        let mut cpu_after_warmup = None;
        let mut meter = ProgressMeter::default();
        loop {
            let now = context.began.elapsed();
            if cpu_after_warmup.is_none() && now >= warmup {
                cpu_after_warmup = Some(CpuUsage::now(&self.pids));
            }

            let next_report = meter.reported_at + PROGRESS_INTERVAL;
            let wake_at = if cpu_after_warmup.is_none() {
                warmup.min(next_report)
            } else {
                next_report
            };
            if all_finished.recv_timeout(wake_at.saturating_sub(now)) == Err(RecvTimeoutError::Disconnected) {
                return cpu_after_warmup.unwrap_or_else(|| CpuUsage::now(&self.pids));
            }

            let now = context.began.elapsed();
            if now >= next_report {
                watch(meter.report(name, context, now));
            }
        }
    }
}

#[derive(Default)]
struct ProgressMeter {
    reported_at: Duration,
    reported_count: u64,
}

impl ProgressMeter {
    fn report(&mut self, name: &str, context: &WorkerContext<'_>, now: Duration) -> Event {
        let count = context.succeeded.load(Ordering::Relaxed);
        let failed = context.failed.load(Ordering::Relaxed);
        let per_second = (count - self.reported_count) as f64 / (now - self.reported_at).as_secs_f64();
        self.reported_at = now;
        self.reported_count = count;

        // A phase ends at whichever of its two limits it reaches first.
        let share_of_time = now.div_duration_f64(context.schedule.end);
        let share_of_operations = count as f64 / context.schedule.operations_max as f64;
        let share = share_of_time.max(share_of_operations).min(1.0);

        let percent = share * 100.0;
        let text = format!("{name}: {percent:.0} %, {count} operations, {per_second:.0}/s, {failed} failed");
        Event::Progress { text, share }
    }
}
