use serde::Serialize;

/// Goal: the simulator is at most this many times slower than the bare loop.
const SLOWER_THAN_BARE_MAX: f64 = 4.0;
/// Goal: the simulator is at least this many times faster than madsim and turmoil.
const FASTER_THAN_OTHERS_MIN: f64 = 5.0;

#[derive(Clone, Debug, Serialize)]
pub struct Speed {
    pub world: &'static str,
    pub nodes: usize,
    pub clients: usize,
    pub messages_per_cpu_second: f64,
    pub events_per_cpu_second: Option<f64>,
    pub simulated_seconds_per_wall_second: f64,
    pub simulated_seconds_per_cpu_second: f64,
    /// The ratio of the messages that the bare loop delivers in a CPU second, for a cluster of the same size, to those of this
    /// world.
    pub bare_by_messages: f64,
    pub bare_by_events: Option<f64>,
}

/// The speed of new worlds, each with 1,000 operations.
#[derive(Clone, Debug, Serialize)]
pub struct FreshWorldSpeed {
    pub world: &'static str,
    pub worlds_per_cpu_second: f64,
}

#[derive(Clone, Debug, Serialize)]
pub struct Goal {
    pub goal: String,
    pub found: String,
    pub met: bool,
}

/// Everything that `--json` prints.
#[derive(Debug, Serialize)]
pub struct Results {
    pub rounds: usize,
    pub speed: Vec<Speed>,
    pub fresh: Vec<FreshWorldSpeed>,
    pub goals: Vec<Goal>,
}

impl Results {
    pub fn new(rounds: usize, speed: Vec<Speed>, fresh: Vec<FreshWorldSpeed>) -> Self {
        let goals = goals(&speed, &fresh);
        Self { rounds, speed, fresh, goals }
    }
}

fn goals(speed: &[Speed], fresh: &[FreshWorldSpeed]) -> Vec<Goal> {
    let is_other = |world: &str| matches!(world, "madsim" | "turmoil");
    let mut goals = Vec::new();
    let mut add = |goal: String, found: String, met: bool| goals.push(Goal { goal, found, met });
    for own in speed.iter().filter(|speed| speed.world == "cartwheel") {
        let size = format!("{} nodes, {} clients", own.nodes, own.clients);
        let (by_events, by_messages) = (own.bare_by_events.unwrap_or(f64::INFINITY), own.bare_by_messages);
        add(
            format!("{size}: within {SLOWER_THAN_BARE_MAX}x of the bare loop"),
            format!("{by_events:.1}x by events, {by_messages:.1}x by messages"),
            by_events.max(by_messages) <= SLOWER_THAN_BARE_MAX,
        );
        let has_same_size = |other: &&Speed| (other.nodes, other.clients) == (own.nodes, own.clients);
        for other in speed.iter().filter(has_same_size).filter(|other| is_other(other.world)) {
            let times = own.messages_per_cpu_second / other.messages_per_cpu_second;
            add(
                format!("{size}: at least {FASTER_THAN_OTHERS_MIN}x the messages of {}", other.world),
                format!("{times:.2}x"),
                times >= FASTER_THAN_OTHERS_MIN,
            );
        }
    }
    for own in fresh.iter().filter(|fresh| fresh.world == "cartwheel") {
        for other in fresh.iter().filter(|other| is_other(other.world)) {
            let times = own.worlds_per_cpu_second / other.worlds_per_cpu_second;
            let goal = format!("fresh worlds: no slower than {}", other.world);
            add(goal, format!("{times:.2}x"), times >= 1.0);
        }
    }
    goals
}
