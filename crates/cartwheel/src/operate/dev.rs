//! `cartwheel dev` runs a local cluster. Each node is a separate process, so that it can be killed
//! individually.

mod child;
mod layout;
mod node;
mod tls;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::build::warn_if_slow;
use cartwheel_cli::files::report_replaced;
use cartwheel_cli::output::{CommandResult, print_line, report_bad_input};
use rustix::process::Signal;
use tokio::task::JoinSet;

use self::child::{Child, Exit};
use self::node::Node;
use crate::common::signals::{stop_signal, terminal_closed};

#[derive(clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Number of nodes. Defaults to 3, or to the size of the existing cluster.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=64))]
    nodes: Option<u16>,
    #[command(flatten)]
    data: Data,
    /// HTTP port of the first node. Defaults to 8098, or to the port of the existing cluster.
    ///
    /// Each subsequent node's ports are 10 higher. A node's protocol buffers port is 11 below its HTTP port.
    #[arg(long)]
    http_port: Option<u16>,
    /// Use TLS between nodes and for clients, with a generated certificate authority.
    ///
    /// A cluster that was created with TLS always uses it.
    #[arg(long)]
    tls: bool,
    /// Restart nodes that die.
    #[arg(long)]
    restart: bool,
}

#[derive(clap::Args)]
struct Data {
    /// Directory for the nodes' configuration, data and logs. Without a subcommand, an existing cluster there
    /// is restarted.
    #[arg(long, default_value = "cartwheel-dev")]
    data: PathBuf,
}

#[derive(clap::Subcommand)]
enum Command {
    /// Configure an additional node, and print the commands to start it and join it to the cluster.
    Add(Data),
}

const READY_MAX: Duration = Duration::from_secs(60);
const STOP_MAX: Duration = Duration::from_secs(15);
/// Avoids a busy loop if a node dies immediately after each restart.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

pub fn run(args: &Args) -> CommandResult {
    if let Some(Command::Add(Data { data })) = &args.command {
        return add(data);
    }

    let nodes = layout::prepare(&args.data.data, args.nodes, args.http_port, args.tls)?;
    report_replaced();
    warn_if_slow();

    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| anyhow!("cannot start: {error}"))?;
    runtime.block_on(run_cluster(args, &nodes))
}

fn add(data: &Path) -> CommandResult {
    let (node, http) = layout::add(data)?;
    let name = &node.name;
    print_line(&format!("{name} is configured in {}", node.config.display()));
    print_line(&format!("  start it with:         {}", node.command()));
    print_line(&format!(
        "  then stage its join:   cartwheel cluster join {name} --node http://{http}"
    ));
    print_line(&format!(
        "  see what would move:   cartwheel cluster plan --node http://{http}"
    ));
    print_line(&format!(
        "  and commit the plan:   cartwheel cluster commit --node http://{http}"
    ));
    Ok(ExitCode::SUCCESS)
}

async fn run_cluster(args: &Args, nodes: &[Node]) -> CommandResult {
    let stop =
        install_signal_handlers().map_err(|error| anyhow!("cannot install the signal handlers: {error}"))?;
    let mut stop = std::pin::pin!(stop);

    let mut cluster = Cluster {
        nodes,
        children: BTreeMap::new(),
        exits: JoinSet::new(),
    };
    let started = tokio::select! {
        started = cluster.start() => started,
        () = stop.as_mut() => Err(anyhow!("stopped before all nodes were ready")),
    };

    let status = match started {
        Err(why) => report_bad_input(&why),
        Ok(()) => {
            print_ready(nodes, &args.data.data);
            tokio::select! {
                () = cluster.watch_exits(args.restart) => ExitCode::FAILURE,
                () = stop => ExitCode::SUCCESS,
            }
        }
    };

    cluster.stop().await;
    Ok(status)
}

fn print_ready(nodes: &[Node], data: &Path) {
    for node in nodes {
        if let Some(https) = node.https {
            print_line(&format!("{}  https://{https}", node.name));
        }
    }
    for node in nodes {
        print_line(&format!("{}  protocol buffers: {}", node.name, node.pb));
    }
    print_line(&format!(
        "ready; data, logs and configurations are in {}; Ctrl-C stops the nodes",
        data.display()
    ));
}

/// Returns a future that completes when the cluster should stop.
fn install_signal_handlers() -> std::io::Result<impl Future<Output = ()>> {
    let signal = stop_signal()?;
    let hangup = terminal_closed()?;
    Ok(async move {
        tokio::select! {
            () = signal => {}
            () = hangup => {}
        }
    })
}

struct Cluster<'a> {
    nodes: &'a [Node],
    /// The running processes, by node index.
    children: BTreeMap<usize, Child>,
    exits: JoinSet<Exit>,
}

impl Cluster<'_> {
    async fn start(&mut self) -> Result<()> {
        for index in 0..self.nodes.len() {
            self.spawn(index)?;
        }

        for (index, node) in self.nodes.iter().enumerate() {
            tokio::select! {
                ready = child::wait_until_ready(node.http, READY_MAX) => {
                    ready.map_err(|why| anyhow!("{} {why}", node.name))?;
                }
                Some(exit) = self.next_exit() => {
                    let node = &self.nodes[exit.index];
                    bail!("{} {}: {}", node.name, exit.description, node.last_log_line());
                }
            }

            if index == 0 {
                print_line(&format!("status page: http://{}/status", node.http));
            }
            print_line(&format!(
                "{}  http://{}  pid {}",
                node.name, node.http, self.children[&index].pid
            ));
        }
        Ok(())
    }

    /// Starts the node and returns its process ID.
    fn spawn(&mut self, index: usize) -> Result<u32> {
        let node = &self.nodes[index];
        let child =
            Child::spawn(index, node, &mut self.exits).map_err(|error| anyhow!("{}: {error}", node.name))?;
        Ok(self.children.entry(index).or_insert(child).pid)
    }

    /// Waits for the next node to exit. Returns `None` if none is running.
    async fn next_exit(&mut self) -> Option<Exit> {
        let exit = self.exits.join_next().await?.ok()?;
        self.children.remove(&exit.index);
        Some(exit)
    }

    /// Reports nodes that die, and restarts them if `restart` is set. Returns when no node is left.
    async fn watch_exits(&mut self, restart: bool) {
        while let Some(exit) = self.next_exit().await {
            let node = &self.nodes[exit.index];
            print_line(&format!(
                "{} (pid {}) {}; its log is {}",
                node.name,
                exit.pid,
                exit.description,
                node.log.display()
            ));
            if !restart {
                print_line(&format!("  start it again with: {}", node.command()));
                continue;
            }

            tokio::time::sleep(RESTART_PAUSE).await;
            match self.spawn(exit.index) {
                Ok(pid) => print_line(&format!("{} restarted, pid {pid}", node.name)),
                Err(error) => print_line(&format!("{error}; start it with: {}", node.command())),
            }
        }

        print_line(
            &"all nodes started by this command have exited; nodes that you started yourself keep running",
        );
    }

    /// Stops all nodes, and kills those that take too long.
    async fn stop(&mut self) {
        self.signal_all(Signal::TERM);

        let all_stopped = async { while self.next_exit().await.is_some() {} };
        if tokio::time::timeout(STOP_MAX, all_stopped).await.is_err() {
            print_line(&"killing the nodes that did not stop in time");
            self.signal_all(Signal::KILL);
        }
    }

    fn signal_all(&self, signal: Signal) {
        for child in self.children.values() {
            child.signal(signal);
        }
    }
}
