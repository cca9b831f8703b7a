//! The equivalent of `cartwheel bench --compare` with etcd as the second cluster. `bench/cluster.sh` starts
//! both clusters.

mod grpc;
mod kv;

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use cartwheel_load::{Event, Loop, Plan, Popularity, Sizes, Target, Workload};
use clap::{Parser, value_parser};
use humantime::parse_duration;

/// Measure Cartwheel and etcd in turn, and print the ratios. The options are those of `cartwheel bench`.
#[derive(Parser)]
struct Arguments {
    /// Cartwheel's nodes: pb://HOST:PORT,HOST:PORT,...
    cartwheel: Target,
    /// The client addresses of etcd's members: IP:PORT,IP:PORT,...
    #[arg(value_delimiter = ',', num_args = 1, required = true)]
    etcd: Vec<SocketAddr>,
    #[arg(long)]
    workload: Workload,
    #[arg(long)]
    keys: Popularity,
    #[arg(long, default_value = "1024")]
    value_size: Sizes,
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u64).range(1..))]
    records: u64,
    #[arg(long, short, default_value_t = 64, value_parser = value_parser!(u16).range(1..))]
    clients: u16,
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..))]
    pipeline: u16,
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    rate: Option<u32>,
    #[arg(long, short, default_value = "10s", value_parser = parse_duration)]
    duration: Duration,
    #[arg(long, default_value = "1s", value_parser = parse_duration)]
    warmup: Duration,
    #[arg(long, default_value = "5s", value_parser = parse_duration)]
    timeout: Duration,
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..))]
    threads: u16,
}

impl Arguments {
    fn plan(&self) -> Plan {
        Plan {
            workload: self.workload.clone(),
            popularity: self.keys,
            sizes: self.value_size.clone(),
            records: self.records,
            bucket: None,
            bucket_type: None,
            load_time_max: Some(Duration::from_secs(60)),
            clients: self.clients.into(),
            pipeline: self.pipeline.into(),
            threads: self.threads.min(self.clients).into(),
            pace: self
                .rate
                .map_or(Loop::Closed, |rate| Loop::Open { rate: rate.into() }),
            warmup: self.warmup,
            duration: self.duration,
            operations_max: u64::MAX,
            timeout: self.timeout,
            pids: Vec::new(),
            seed: 1,
        }
    }
}

fn main() -> ExitCode {
    match compare(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("error: {why}");
            ExitCode::FAILURE
        }
    }
}

fn compare(arguments: &Arguments) -> Result<(), Box<dyn std::error::Error>> {
    let etcd = Target::custom("grpc", arguments.etcd.clone(), kv::open_session);
    let show = |(Event::Note(text) | Event::Progress { text, .. })| eprintln!("{text}");
    let targets = [&arguments.cartwheel, &etcd];
    let (comparison, _) = cartwheel_load::compare(targets, &arguments.plan(), arguments.rounds, &show)?;
    println!("{comparison}");

    let reports = [comparison.a, comparison.b];
    if reports.iter().any(|report| report.failed + report.missing > 0) {
        return Err("some requests failed, or some reads found nothing".into());
    }
    Ok(())
}
