# The commands for contributors. CI calls the same scripts.

optimized := "ci/test.sh --profile optimized"

_default:
    @{{just_executable()}} --list --unsorted

_release $CARGO_INCREMENTAL="0":
    cargo build --release --locked

# Run the tests that need only Rust and a C compiler.
[group("check")]
test:
    ci/test.sh

# Check formatting, lints, documentation and licences, in all workspaces.
[group("check")]
check:
    ci/lint/check.sh
    ci/lint/workspaces.sh

# Compare the public API with that of the last release. `just api release` makes it the released one.
[group("check")]
api *action:
    ci/api/check.sh {{action}}

# Check and test everything in Python and JavaScript.
[group("check")]
scripts:
    ci/lint/scripts.sh
    ci/scripts.sh

# Run the tests that need other tools or minutes. `just second-tier rust` runs only those in Rust.
[group("check")]
second-tier *part:
    ci/second-tier.sh {{part}}

# Install the tools that the second tier and the lints need.
[group("check")]
tools:
    ci/tools.sh install

# Find changes of the core that no test detects: `just mutants`, `just mutants claim`, `just mutants again`.
[group("check")]
mutants *options:
    ci/sim/mutants.sh {{options}}

# Fuzz a decoder: hello, peer_frames, link, message, http, pb, cluster or security_file. Needs `cargo install cargo-fuzz`.
[group("check")]
fuzz-bytes target="message" seconds="60":
    cd fuzz && cargo fuzz run --sanitizer none {{target}} -- -max_total_time={{seconds}}

# Simulate the cart scenario, and the same with last-write-wins.
[group("simulate")]
sim seed="42":
    cargo run --release -- sim run sim-scenarios/shopping-cart.toml --seed {{seed}}
    cargo run --release -- sim run sim-scenarios/shopping-cart-lww.toml --seed {{seed}}

# Rebuild after a small change, and run seeds of the swarm. Options go to `cartwheel fuzz`.
[group("simulate")]
swarm seeds="0..100" *options:
    cargo run --profile quick -- fuzz --seeds {{seeds}} {{options}}

# Run the cart scenario and the swarms with many seeds, and the other scenarios with a few.
[group("simulate")]
fuzz seeds="0..1000":
    ci/sim/fuzz.sh {{seeds}}

# Run every ordinary event in every layout, or only the drills with `name` in theirs (docs/design/drills.md).
[group("simulate")]
drills seeds="0..20" name="":
    TEST_TIME_LIMIT=4h CARTWHEEL_DRILL_SEEDS={{quote(seeds)}} CARTWHEEL_DRILLS={{quote(name)}} ci/test.sh --release --test drills -- --ignored no_wrong_answer

# Run the drills that these seeds draw, and count the failures of each kind (docs/design/drills.md).
[group("simulate")]
drawn-drills seeds="0..100" words="":
    TEST_TIME_LIMIT=4h CARTWHEEL_DRILLS={{quote(words)}} CARTWHEEL_DRILL_SEEDS={{quote(seeds)}} ci/test.sh --release --test drills -- --ignored drawn::campaign

# Run the swarm, drawn drills, regression scenarios and one key's histories, as the nightly workflow does (docs/lab/fuzzing.md).
[group("simulate")]
campaign first_seed="0" minutes="50":
    ci/sim/campaign.sh {{first_seed}} {{minutes}}

# Plant real bugs of similar systems, and check that the simulator finds them.
[group("simulate")]
museum:
    cargo run --release -- museum

# Run the shipped node under madsim: `just madsim --seeds 0..1000`, `--trace`, `--sabotage NAME` (docs/lab/madsim.md).
[group("simulate")]
madsim *options:
    cd madsim && cargo run --locked -- {{options}}

# Run scenarios on real nodes, with their full duration. `just real whole OLD_BINARY` upgrades from another build.
[group("real nodes")]
real *options='whole':
    ci/real/scenarios.sh {{options}}

# Give five real nodes 40 faults and pairs of them, and check every answer to both clients. `just one-fault OLD_BINARY` begins with a rolling upgrade.
[group("real nodes")]
one-fault *old_binary:
    ci/real/one-fault.sh {{old_binary}}

# Run the public Riak clients and their test suites against three nodes. `just riak-clients counters` runs only tests with that name.
[group("real nodes")]
riak-clients *feature:
    conformance/run.sh {{feature}}

# Write the new digests of 500 swarm seeds, after a change that changes them.
[group("regenerate")]
digests:
    cargo run --profile quick -- fuzz --seeds 0..500 --digests > ci/sim/digests.txt

# Write the digests, and also accept how often these seeds use each exemption. First find out why a sum has grown.
[group("regenerate")]
exemptions:
    sums=$(cargo run --profile quick -- fuzz --seeds 0..500 --digests 2>&1 > ci/sim/digests.txt) && echo "$sums" | grep -E '^(exemption|skipped) ' > ci/sim/exemptions.txt

# Check the budgets of the drills, and update the table in docs/operate/failure-costs.md.
[group("regenerate")]
costs:
    CARTWHEEL_UPDATE=1 ci/test.sh --release --test drills -- --ignored costs::

# Generate the Rust code of the .proto files again.
[group("regenerate")]
protos:
    cargo run --locked --manifest-path ci/protos/Cargo.toml

# Draw the figures of the docs again.
[group("regenerate")]
figures:
    ci/docs/figures.sh

# Build the fastest binary, target/dist/cartwheel. It needs llvm-profdata, and takes several times as long as a release build.
[group("build")]
dist:
    ci/dist.sh

# Build target/playground.html, the simulator in one web page.
[group("build")]
playground:
    ci/site/playground.sh

# Build target/site: the manual, the API docs and the playground.
[group("build")]
site:
    ci/site/build.sh

# Compare the speed of the simulator with a bare event loop, madsim and turmoil. `--json` prints JSON.
[group("measure")]
bench *options:
    cd bench && cargo run --release --locked -- {{options}}

# Compare three nodes with a bare replicator, and with `--etcd` also with etcd (docs/operate/benchmarks.md). Other options go to `cartwheel bench`.
[group("measure")]
bench-cluster *options:
    bench/cluster.sh {{options}}

# Print what large values, expiry, the simulator and puts cost, as ratios beside their goals (docs/operate/benchmarks.md).
[group("measure")]
bench-costs *options:
    python3 -B bench/costs {{options}}

# Measure how fast new disks, hints, backups, exports and imports move data (docs/operate/performance.md).
[group("measure")]
bench-bulk *options:
    python3 -B bench/costs/bulk.py {{options}}

# Compare the latency while data moves with that of a cluster at rest (docs/operate/performance.md).
[group("measure")]
bench-background seconds="40":
    bench/background.sh {{seconds}}

# Measure what requests, space and starts cost as a store outgrows memory (docs/operate/performance.md).
[group("measure")]
bench-growth:
    bench/growth.sh
    python3 -B bench/costs/sizing.py

# Compare the CPU time of carts as applications with that of the built-in ones (docs/use/testing.md). Needs the Python package.
[group("measure")]
bench-applications:
    cargo build --release -p cartwheel-app --example cart_load
    python bench/applications.py target/release/examples/cart_load

# Measure how soon the explorer shows a changed run, and how long a large page takes to draw (docs/design/explanations.md).
[group("measure")]
bench-page:
    cargo build --release
    npm install --silent --no-package-lock --prefix ci
    node ci/pages/bench.mjs

# Measure how soon the playground plays, and its CPU time beside the native binary's (docs/lab/playground.md).
[group("measure")]
bench-playground: playground
    cargo build --release
    npm install --silent --no-package-lock --prefix ci
    node ci/site/speed.mjs

# Run the first tier, the lints and 100 seeds, without an optimized build.
[group("ci")]
ci:
    .ci/run

# Run the other checks of each change: scenarios, drills, real nodes under faults, the wheel and the pages.
[group("ci")]
ci-optimized:
    ci/optimized.sh

# Run CI, and then the checks that take too long for it. Each part also runs alone.
[group("ci")]
ci-full $CARGO_INCREMENTAL="0": ci ci-optimized ci-macos ci-arm ci-libraries ci-docs ci-sim ci-disks ci-real
    {{just_executable()}} drills
    {{just_executable()}} drawn-drills 0..2000
    ci/dist.sh

# Check that all targets, including the tests, compile for macOS.
[group("ci")]
ci-macos:
    ci/lint/macos.sh

# Build for ARM Linux, and run a scenario, 100 digests and a cluster under QEMU.
[group("ci")]
ci-arm:
    ci/real/arm.sh

# Run the libraries' slow tests and long histories, and lint the other workspaces.
[group("ci")]
ci-libraries $CARGO_INCREMENTAL="0":
    ci/second-tier.sh libraries
    ci/lint/workspaces.sh
    TEST_TIME_LIMIT=1h CARTWHEEL_HISTORIES=1500..200000 {{optimized}} --test records -- short_histories
    CARTWHEEL_HISTORIES=0..8 {{optimized}} --test records -- --ignored
    TEST_TIME_LIMIT=1h CARTWHEEL_DEVIATIONS=3 {{optimized}} --test stories -- --include-ignored schedules::

# Run the documented commands and the examples, compare the quoted outputs, and test the site.
[group("ci")]
ci-docs $CARGO_INCREMENTAL="0": _release
    ci/test.sh --no-run
    ci/docs/outputs.py target/release/cartwheel README.md docs/tutorial.md
    ci/docs/commands.sh
    ci/docs/machines.sh target/release/cartwheel ci/docs/walkthrough.py docs/operate/three-machines.md
    ci/docs/machines.sh target/release/cartwheel ci/real/compose.sh
    {{optimized}} --test examples -- --ignored
    ci/site/playground.sh clippy
    ci/site/build.sh
    CARTWHEEL_BINARY=target/release/cartwheel node --test --test-timeout=1200000 ci/site/site.test.mjs

# Run many more seeds, programs in other languages, madsim, the papers and a sweep on Ray.
[group("ci")]
ci-sim $CARGO_INCREMENTAL="0": _release
    CARTWHEEL_BINARY=target/release/cartwheel ci/sim/scenarios.sh
    CARTWHEEL_BINARY=target/release/cartwheel ci/sim/fuzz.sh 500..1500
    ci/sim/released_scenarios.py target/release/cartwheel
    ci/sim/any-language.sh
    ci/sim/madsim.sh
    ci/sim/pairs.sh 1500..20000
    cargo run --release --locked -- paper all
    ci/scripts.sh ray

# Test damaged disks, crash images and full disks.
[group("ci")]
ci-disks $CARGO_INCREMENTAL="0": _release
    TEST_TIME_LIMIT=1h CARTWHEEL_DAMAGE_TRIALS=0..100 CARTWHEEL_BINARY=$PWD/target/release/cartwheel ci/test.sh --test real -- --include-ignored damage_trials
    TEST_TIME_LIMIT=1h CARTWHEEL_CRASH_IMAGES=2000 CARTWHEEL_FLIPS_PER_FILE=40 {{optimized}} --test store -- --include-ignored crash_images a_flipped_bit
    CARTWHEEL_BINARY=$PWD/target/release/cartwheel ci/test.sh --test real -- --ignored full_disks
    CARTWHEEL_DISK_TRIALS=0..9 ci/test.sh --lib -- --ignored a_full_disk_regains

# Test real nodes with reused keys, single faults, slow links, nightly backups, the benchmarks, Prometheus and Riak's clients.
[group("ci")]
ci-real $CARGO_INCREMENTAL="0": _release
    ci/real/bench.sh
    TEST_TIME_LIMIT=1h CARTWHEEL_ROUNDS=10000 CARTWHEEL_BINARY=$PWD/target/release/cartwheel ci/test.sh --test real -- --include-ignored reused_keys
    ci/real/one-fault.sh
    ci/real/slow_links.py target/release/cartwheel
    python3 -B ci/real/backup_nights.py target/release/cartwheel
    ci/real/prometheus.sh
    conformance/run.sh
