//! Simulated power cuts of the real store. A trace records what a running store has written, synced and
//! reported as durable. From that trace, the test creates images of the directory after a power cut, opens
//! each one, and compares it with what was reported. Some images are then written to and lose power again,
//! even during recovery. The recorded processes are also killed, and their system calls are made to fail.
//!
//! The environment variable `CARTWHEEL_CRASH_IMAGES` sets the number of images, for example to 10000.

mod disk;
mod recording;

use std::process::Command;

use tempfile::TempDir;

use self::recording::{Image, Recording};
use crate::support::{open, temporary_directory};
use crate::writer::Promises;

/// The default number of images. `just ci-full` tries 2,000.
const IMAGES: usize = 100;
const POWER_CUTS_PER_DIRECTORY: usize = 6;
/// How often the program is killed and restarted before the power fails.
const KILLS_PER_RECORDING: usize = 2;

/// A `SplitMix64` random number generator.
struct RandomSource(u64);

impl RandomSource {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % limit as u64).expect("below a usize")
    }
}

fn require_strace() {
    assert!(
        Command::new("strace").arg("-V").output().is_ok(),
        "this test needs strace; install it"
    );
}

fn write_image(image: &Image) -> TempDir {
    let dir = temporary_directory();
    image.disk.write(dir.path());
    dir
}

#[test]
#[ignore = "second tier: needs strace"]
fn synced_updates_survive_a_power_cut() {
    // There are enough tickets for some flushes and merges.
    try_images(2_500, 50, |_| None);
}

/// After an error, the store either continues or has to be reopened. Both must be safe.
#[test]
#[ignore = "second tier: needs strace"]
fn synced_updates_survive_a_power_cut_after_errors_of_the_disk() {
    // An error only matters if it hits at the right moment, so this uses many short recordings.
    try_images(250, 15, |random| {
        if random.below(2) == 0 {
            return None;
        }
        let call = ["write", "pwrite64", "fsync", "fdatasync", "rename", "unlink"][random.below(6)];
        let error = ["ENOSPC", "EIO"][random.below(2)];
        // The call with this number fails in each thread.
        let numbers = [10, 100, 1_000][random.below(3)];
        let number = 5 + random.below(numbers);
        Some(format!("inject={call}:error={error}:when={number}"))
    });
}

/// Records several processes that use one directory in turn, cuts the power at random points, and checks the
/// resulting directories. The first process syncs `tickets` tickets. `draw_faults` returns the disk errors
/// for the next process, in strace syntax.
fn try_images(
    tickets: u64,
    images_per_recording: usize,
    draw_faults: impl Fn(&mut RandomSource) -> Option<String>,
) {
    require_strace();
    // If the test fails, its log shows what damage the store found.
    _ = tracing_subscriber::fmt()
        .with_test_writer()
        .with_max_level(tracing::Level::WARN)
        .try_init();
    let images =
        std::env::var("CARTWHEEL_CRASH_IMAGES").map_or(IMAGES, |value| value.parse().expect("a number"));
    let mut last: Option<Image> = None;
    for round in 0..images.div_ceil(images_per_recording) {
        let mut random = RandomSource(round as u64 ^ 1 << 32);
        let (dir, promises, last_ticket) = match last.take().filter(|_| round % POWER_CUTS_PER_DIRECTORY != 0)
        {
            Some(image) => (write_image(&image), image.promises, tickets / 5),
            None => (temporary_directory(), Promises::default(), tickets),
        };
        let faults = draw_faults(&mut random);
        let mut recording = Recording::of(dir.path(), promises, last_ticket, faults.as_deref());
        assert!(
            round % POWER_CUTS_PER_DIRECTORY != 0 || tickets < 1_000 || recording.removed() > 20,
            "tables were merged, so old ones were removed"
        );
        for _ in 0..KILLS_PER_RECORDING {
            if !recording.run_again(dir.path(), tickets / 10, draw_faults(&mut random).as_deref()) {
                break;
            }
        }
        for seed in round * images_per_recording..(round + 1) * images_per_recording {
            let mut random = RandomSource(seed as u64);
            let image = recording.image(|limit| random.below(limit));
            let dir = write_image(&image);
            #[expect(clippy::print_stdout, reason = "a failing test shows which image it was")]
            {
                println!("image {seed}");
            }
            image.promises.check(open(dir.path()));
            last = Some(image);
        }
    }
}

/// A keyspace gets a new list of tables, but its directory cannot be synced. The next process reads the new
/// list, and deletes everything that is not in it.
#[test]
#[ignore = "second tier: needs strace"]
fn a_list_of_tables_is_durable_before_older_ones_are_deleted() {
    require_strace();
    // At these syncs, the flush thread has just replaced the table list of one of the keyspaces. A process
    // sometimes exits in the middle of a call, so there are several attempts.
    for number in [14, 21, 28].repeat(3) {
        let dir = temporary_directory();
        let mut recording = Recording::of(dir.path(), Promises::default(), 300, None);
        let faults = format!("inject=fsync:error=EIO:when={number}");
        if recording.run_again(dir.path(), 1_000, Some(&faults)) {
            recording.run_again(dir.path(), 20, None);
        }
        let mut random = RandomSource(number);
        for _ in 0..20 {
            let image = recording.image(|limit| random.below(limit));
            image.promises.check(open(write_image(&image).path()));
        }
    }
}
