//! Writes, reads and counts with default settings until its standard input is closed, as the application of
//! `ci/real/cluster_events.py`. It prints a line for each turn: `ok`, or what has failed.
//!
//! Usage: `steady_application HOST:PORT FOLDER`, where the folder has `ca.pem`, `shop.pem` and `shop.key`.

use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use cartwheel_client::{Client, Tls};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const TURNS_MAX: u64 = 20_000;
const PAUSE: Duration = Duration::from_millis(200);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [address, folder] = &arguments[..] else {
        return Err("usage: steady_application HOST:PORT FOLDER".into());
    };
    let file = |name| Path::new(folder).join(name);
    let tls =
        Tls::with_ca_file(file("ca.pem"))?.with_certificate_files(file("shop.pem"), file("shop.key"))?;
    let client = Client::builder()
        .tls(tls)
        .user("shop", "")
        .connect([address])
        .await?;

    let input = std::thread::spawn(|| io::copy(&mut io::stdin(), &mut io::sink()));
    for turn in (1..=TURNS_MAX).take_while(|_| !input.is_finished()) {
        match take_turn(&client, turn).await {
            Ok(()) => writeln!(io::stdout(), "ok")?,
            Err(error) => writeln!(io::stdout(), "turn {turn}: {error:?}")?,
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

async fn take_turn(client: &Client, turn: u64) -> Result<()> {
    let bucket = client.bucket("rust");
    let next = |counts: Vec<u64>| counts.into_iter().max().unwrap_or(0) + 1;
    bucket.update_json("turns", next).await?;

    let found = bucket.get("turns").await?;
    let expected = turn.to_string();
    if !found.siblings.iter().any(|sibling| sibling.to_text() == expected) {
        return Err(format!("read {:?}", found.siblings).into());
    }
    Ok(())
}
