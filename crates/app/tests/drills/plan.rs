//! The layouts and events of the drills, and the scenario that a seed makes of them.

use cartwheel_sim::streams::Draws;

pub const CLIENTS: u32 = 10;

#[derive(Clone, Copy)]
pub struct Layout {
    pub name: &'static str,
    /// The number of nodes in each site.
    pub sites: &'static [u64],
    /// The latency between two sites, in one direction.
    pub distance_ms: u64,
}

pub const LAYOUTS: [Layout; 4] = [
    Layout {
        name: "three",
        sites: &[3],
        distance_ms: 0,
    },
    Layout {
        name: "five",
        sites: &[5],
        distance_ms: 0,
    },
    Layout {
        name: "sites",
        sites: &[2, 2, 2],
        distance_ms: 35,
    },
    Layout {
        name: "far",
        sites: &[2, 1],
        distance_ms: 75,
    },
];

/// The name of each event, the counter that shows that it has happened, and its fault. The seed fills in the
/// words in capitals.
pub const EVENTS: [(&str, &str, &str); 18] = [
    ("restart", "restarts", "restart = { AT, LASTS, node = NODE }"),
    ("kill", "kills", "kill = { AT, LASTS, node = NODE }"),
    ("pause", "pauses", "pause = { AT, LASTS, node = NODE }"),
    (
        "cut-node",
        "partitions",
        "partition = { AT, LASTS, side = [NODE] }",
    ),
    (
        "cut-link",
        "partial_partitions",
        "partial_partition = { AT, LASTS, pairs = [PAIR] }",
    ),
    (
        "hung-disk",
        "disk_stalls",
        "disk_stall = { AT, LASTS, node = NODE, what = 'STALL' }",
    ),
    (
        "full-disk",
        "full_disks",
        "disk_full = { AT, LASTS, node = NODE }",
    ),
    ("new-disk", "disk_wipes", "wipe_disk = { AT, LASTS, node = NODE }"),
    (
        "restore",
        "disk_restores",
        "restore_disk = { AT, LASTS, node = NODE, back = '4s' }",
    ),
    (
        "slow-node",
        "slow_nodes",
        "slow_node = { AT, LASTS, node = NODE, factor = FACTOR }",
    ),
    (
        "narrow-link",
        "narrow_links",
        "narrow_link = { AT, LASTS, from = PAIR, to = PAIR, kib = KIB }",
    ),
    (
        "wrong-clock",
        "clock_jumps",
        "clock_jump = { AT, node = NODE, by_ms = JUMP }",
    ),
    ("join", "joins", "join = { AT, node = SPARE }"),
    ("leave", "leaves", "leave = { AT, node = NODE }"),
    (
        "replace",
        "replacements",
        "replace = { AT, node = NODE, with = SPARE }",
    ),
    (
        "rolling-restart",
        "rolling_restarts",
        "rolling_restart = { AT, lasts = '2s', every = '8s' }",
    ),
    ("power-cut", "crashes", "crash = { AT, LASTS, node = NODE }"),
    (
        "uneven-heal",
        "partial_partitions",
        "partial_partition = { AT, LASTS, pairs = [PAIR] }",
    ),
];

pub fn pick<T: Copy>(draws: &mut Draws, choices: &[T]) -> T {
    choices[draws.index(choices.len())]
}

/// Returns the text of a scenario.
pub fn scenario(layout: &Layout, event: &str, fault: &str, seed: u64) -> String {
    let draws = &mut Draws::from(seed);
    let mut sites = layout.sites.to_vec();
    // No member of three may leave, so a fourth one leaves the layout behind.
    sites[0] += u64::from(event == "leave" && layout.sites.iter().sum::<u64>() == 3);
    let nodes: u64 = sites.iter().sum();
    let node = draws.between(1, nodes);
    let peer = (node + draws.below(nodes - 1)) % nodes + 1;
    let at_ms = draws.between(6_000, 8_000);
    let lasts_ms = match event {
        "rolling-restart" => 8_000 * nodes,
        "join" | "leave" | "replace" => 20_000,
        // Requests from the start of the cut are still waiting when it heals.
        "uneven-heal" => draws.between(2_500, 5_000),
        _ => pick(draws, &[100, 1_000, 4_000, 8_000, 14_000, 14_000, 32_000]) + draws.below(500),
    };
    let slowness = if layout.distance_ms == 0 {
        [50, 200, 600]
    } else {
        [2, 4, 10]
    };
    let fault = if event == "uneven-heal" {
        let cuts = (1..=nodes).filter(|peer| *peer != node).map(|peer| {
            let lasts = format!("lasts = '{}ms'", lasts_ms + draws.below(600));
            fault
                .replace("LASTS", &lasts)
                .replace("PAIR", &format!("[{node}, {peer}]"))
        });
        cuts.collect::<Vec<_>>().join("}, {")
    } else {
        fault.to_owned()
    };
    let fault = fault
        .replace("LASTS", &format!("lasts = '{lasts_ms}ms'"))
        .replace("NODE", &node.to_string())
        .replace("PAIR", &format!("[{node}, {peer}]"))
        .replace("SPARE", &(nodes + 1).to_string())
        .replace("STALL", pick(draws, &["everything", "writes", "syncs"]))
        .replace("FACTOR", &pick(draws, &slowness).to_string())
        .replace("KIB", pick(draws, &["2", "8", "32"]))
        .replace("JUMP", pick(draws, &["-86400000", "-10000", "10000", "86400000"]));
    // Only a node that is not a home of every key forwards puts.
    let moments = ["", "acknowledged", "responded", "forwarded", "accepted"];
    let fault = match pick(draws, &moments[..if nodes > 4 { 5 } else { 3 }]) {
        "" => fault
            .replace("AT", &format!("at = '{at_ms}ms'"))
            .replace("}, {", "\n[[fault]]\n"),
        moment => {
            let delay_us = pick(draws, &[1, 4_000 + 4_000 * layout.distance_ms]);
            let fault = fault.replace("AT", &format!("at = '{}us'", draws.below(delay_us)));
            format!(
                "after = {{ at = '{at_ms}ms', event = '{moment}', node = {node}, then = [{{ {fault} }}] }}"
            )
        }
    };
    format!(
        "name = 'drill'
about = 'One ordinary event.'
duration = '{}ms'
settle = '10m'
cluster = {{ defaults = 'real', nodes = {nodes}, spares = 1 }}
workload.cart = {{ clients = {CLIENTS}, carts = 1, think.exponential.mean = '200ms' }}
workload.settings_every = '500ms'
{}
[[fault]]
{fault}",
        at_ms + lasts_ms + 8_000,
        zones(&sites, layout.distance_ms, CLIENTS),
    )
}

/// Returns the zones of the nodes, and one for the clients. No event cuts the clients off, and they are close
/// to all nodes, so that a request can overtake the replication of the one before it.
pub fn zones(sites: &[u64], distance_ms: u64, clients: u32) -> String {
    if sites.len() == 1 {
        return String::new();
    }
    let mut text = format!("network.between_zones.fixed.value = '{distance_ms}ms'\n");
    let mut numbers = 1..;
    for (site, count) in sites.iter().enumerate() {
        let spares = usize::from(site + 1 == sites.len());
        let nodes: Vec<u32> = numbers.by_ref().take(*count as usize + spares).collect();
        text += &format!("[[zone]]\nname = 'site{site}'\nnodes = {nodes:?}\n");
        text += "latency_to.clients.fixed.value = '1us'\n";
    }
    text + &format!(
        "[[zone]]\nname = 'clients'\nclients = {:?}",
        Vec::from_iter(1..=clients)
    )
}
