//! Tells systemd what the node is doing, for a unit with `Type=notify`.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::thread;
use std::time::{Duration, Instant};

use cartwheel_node::{Health, Phase, Reloader, Settings};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often the watchdog is fed, and a slow start is extended.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const START_EXTENSION: Duration = Duration::from_secs(10);
/// More than a stop takes after `stop_wait`.
const STOP_TIME: Duration = Duration::from_secs(30);

/// Starts a thread that reports until the process exits, if systemd listens.
///
/// The thread depends on nothing that can hang. If it ended, the watchdog would restart the node.
pub fn report_in_background(settings: &Settings) -> io::Result<()> {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else {
        return Ok(());
    };

    let health = settings.health.clone();
    let reloader = settings.reloader.clone();
    let stop_time = settings.stop_wait() + STOP_TIME;
    let report = move || report(&socket, &health, &reloader, stop_time);
    thread::Builder::new().name("systemd".to_owned()).spawn(report)?;
    Ok(())
}

fn report(socket: &OsStr, health: &Health, reloader: &Reloader, stop_time: Duration) {
    let mut last_phase = Phase::Starting;
    let mut sent_at = Instant::now();
    let mut has_logged_failure = false;
    loop {
        thread::sleep(POLL_INTERVAL);
        let phase = health.phase();
        let is_new = phase != last_phase;
        if !is_new && sent_at.elapsed() < KEEPALIVE_INTERVAL {
            continue;
        }

        let mut states = vec![format!("STATUS={}", status_line(&phase, health, reloader))];
        if !health.is_hung() {
            states.push("WATCHDOG=1".to_owned());
        }
        match phase {
            // A degraded node is not ready, so its start fails at the unit's timeout.
            Phase::Running if is_new => states.push("READY=1".to_owned()),
            Phase::OpeningStore if !is_new => states.push(extension(START_EXTENSION)),
            Phase::Stopping if is_new => states.extend(["STOPPING=1".to_owned(), extension(stop_time)]),
            _ => {}
        }

        // After a failure, the next round sends the same states again.
        match notify(socket, &states) {
            Ok(_) => {
                last_phase = phase;
                sent_at = Instant::now();
            }
            Err(_) if has_logged_failure => {}
            Err(error) => {
                tracing::warn!(%error, "cannot report to NOTIFY_SOCKET, so systemd may stop this node");
                has_logged_failure = true;
            }
        }
    }
}

/// Sends `states` as sd_notify(3) does.
fn notify(socket: &OsStr, states: &[String]) -> io::Result<usize> {
    let address = match socket.as_encoded_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr((states.join("\n") + "\n").as_bytes(), &address)
}

fn extension(time: Duration) -> String {
    format!("EXTEND_TIMEOUT_USEC={}", time.as_micros())
}

/// Returns the line for `systemctl status`.
fn status_line(phase: &Phase, health: &Health, reloader: &Reloader) -> String {
    let mut line = match phase {
        Phase::Starting => "starting".to_owned(),
        Phase::OpeningStore => "opening or repairing the store".to_owned(),
        Phase::Degraded(why) => format!("degraded: {why}"),
        Phase::Stopping => "stopping".to_owned(),
        Phase::Running => failing_checks(health).unwrap_or_else(|| "ok".to_owned()),
    };

    let needs_restart = reloader.needs_restart();
    if !needs_restart.is_empty() {
        line += &format!("; needs a restart for {}", needs_restart.join(", "));
    }
    // A line break would begin another command to systemd.
    line.replace(char::is_control, " ")
}

fn failing_checks(health: &Health) -> Option<String> {
    let report = health.report();
    let names: Vec<&str> = report.failed().map(|check| check.name.as_str()).collect();
    (!names.is_empty()).then(|| format!("failing checks: {}", names.join(", ")))
}
