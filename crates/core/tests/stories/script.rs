//! The runner for golden scripts: text files with commands for a small cluster, and their expected output.
//!
//! A script consists of blocks: some commands, a line `----`, and everything that happened because of them.
//! Lines that start with `#` are comments. `UPDATE_SCRIPTS=1 cargo test` writes the current output to the
//! files, so that changes can be reviewed as a diff.
//!
//! ```text
//! nodes 5                     starts five nodes; the homes of the key are n1 n2 n3, and its fallbacks are n4 n5
//! put n1 milk [after CALL]    n1 coordinates a put, with the context of the response to an earlier call
//! delete n1 after CALL        n1 coordinates a delete, with such a context
//! get n2 r=2                  n2 coordinates a get
//! cut n2 / join n2            cuts all links of n2 / restores them
//! hold n2 / sync n2           the disk of n2 applies updates without syncing them / syncs them
//! silence n1 / restart n1     drops all messages that n1 sends / restarts n1, which keeps its disk but not its memory
//! wipe n2                     deletes all records on the disk of n2
//! pass 300ms                  lets time pass
//! disks                       prints the contents of all disks
//! newcomer n6                 starts a joining node, which announces itself
//! stage n1 n6 join            an operator at n1 stages a change of n6: join, leave, remove, replace-dead=n7
//! commit n1                   an operator at n1 commits the staged changes
//! cluster n1                  prints the state of the cluster as n1 sees it
//! ```

use std::fmt::Write;
use std::path::Path;
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Departure, Share};
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{AdminOp, ClientOp, Quorum, WriteOptions};

use crate::lab::TestCluster;

pub fn check(path: &Path) {
    let text = std::fs::read_to_string(path).expect("a script can be read");
    let output = run(&text);
    if std::env::var_os("UPDATE_SCRIPTS").is_some() {
        std::fs::write(path, output).expect("a script can be written");
    } else {
        assert!(
            text == output,
            "{} has different output (UPDATE_SCRIPTS=1 updates it):\n{output}",
            path.display()
        );
    }
}

fn run(script: &str) -> String {
    let mut runner = ScriptRunner {
        cluster: None,
        calls: Vec::new(),
    };
    let mut out = String::new();
    for block in script.split("\n\n") {
        let commands: Vec<&str> = block.lines().take_while(|line| *line != "----").collect();
        let mut output = String::new();
        for command in commands
            .iter()
            .filter(|line| !line.starts_with('#') && !line.is_empty())
        {
            output += &runner.execute(command);
        }
        out += &commands.join("\n");
        if commands.iter().any(|line| !line.starts_with('#')) {
            write!(out, "\n----\n{output}").unwrap();
        }
        out = out.trim_end().to_string() + "\n\n";
    }
    out.trim_end().to_string() + "\n"
}

struct ScriptRunner {
    cluster: Option<TestCluster>,
    calls: Vec<cartwheel_core::id::CallId>,
}

impl ScriptRunner {
    fn execute(&mut self, command: &str) -> String {
        let words: Vec<&str> = command.split_whitespace().collect();
        if let ["nodes", count] = words[..] {
            self.cluster = Some(TestCluster::new(count.parse().expect("a number of nodes")));
            return String::new();
        }
        let cluster = self.cluster.as_mut().expect("a script begins with `nodes`");
        let node = |index: usize| {
            words[index]
                .strip_prefix('n')
                .and_then(|n| n.parse().ok())
                .expect("a node, like n1")
        };
        let mut state = String::new();
        match words[..] {
            ["put", _, value] => self.calls.push(cluster.put(node(1), leak(value), Context::EMPTY)),
            ["put", _, value, "after", call] => {
                let context = context(cluster, &self.calls, call);
                self.calls.push(cluster.put(node(1), leak(value), context));
            }
            ["delete", _, "after", call] => {
                let context = context(cluster, &self.calls, call);
                let options = WriteOptions::default();
                let delete = ClientOp::Put {
                    context,
                    value: Value::Tombstone,
                    options,
                };
                self.calls
                    .push(cluster.ask(node(1), 1_000 + self.calls.len() as u128, delete));
            }
            ["get", _, r] => {
                let r = r
                    .strip_prefix("r=")
                    .and_then(|r| r.parse().ok())
                    .expect("r=NUMBER");
                self.calls.push(cluster.get(node(1), Quorum::Count(r)));
            }
            ["cut", _] => drop(cluster.cut.insert(node(1))),
            ["join", _] => drop(cluster.cut.remove(&node(1))),
            ["hold", _] => drop(cluster.unsynced.insert(node(1), Vec::new())),
            ["sync", _] => cluster.sync(node(1)),
            ["silence", _] => drop(cluster.silent.insert(node(1))),
            ["restart", _] => {
                cluster.silent.remove(&node(1));
                cluster.unsynced.remove(&node(1));
                cluster.restart(node(1));
            }
            ["wipe", _] => cluster.wipe(node(1)),
            ["pass", time] => {
                let ms = time
                    .strip_suffix("ms")
                    .and_then(|ms| ms.parse().ok())
                    .expect("a time, like 300ms");
                cluster.advance(Duration::from_millis(ms));
            }
            ["newcomer", _] => cluster.start_new_node(node(1)),
            ["stage", _, _, change] => {
                cluster.administer(
                    node(1),
                    AdminOp::Stage {
                        node: NodeId(node(2)),
                        change: self::change(change),
                    },
                );
            }
            ["commit", _] => _ = cluster.administer(node(1), AdminOp::Commit { shown: None }),
            ["cluster", _] => state = cluster.show_cluster(node(1)),
            ["disks"] => state = cluster.show_disks(),
            _ => panic!("no such command: {command}"),
        }
        cluster.log.drain(..).map(|line| line + "\n").collect::<String>() + &state
    }
}

fn change(change: &str) -> Change {
    match change.split_once('=') {
        None if change == "join" => Change::Join(Share::default()),
        None if change == "leave" => Change::Leave,
        None if change == "remove" => Change::Remove,
        Some(("replace-dead", with)) => Change::Replace {
            with: NodeId(with.trim_start_matches('n').parse().expect("a node, like n6")),
            departure: Departure::Dead,
        },
        _ => panic!("no such change: {change}"),
    }
}

fn context(cluster: &TestCluster, calls: &[cartwheel_core::id::CallId], call: &str) -> Context {
    let number: usize = call.parse().expect("the number of a call");
    cluster
        .reply(calls[number - 1])
        .expect("a response")
        .as_ref()
        .expect("success")
        .context()
}

fn leak(value: &str) -> &'static str {
    Box::leak(value.to_string().into_boxed_str())
}
