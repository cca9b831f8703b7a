# The commands for contributors. CI calls the same scripts.

optimized := "ci/test.sh --profile optimized"

_default:
    @{{just_executable()}} --list --unsorted

# After an edit: formatting, clippy, the changed crates' tests and 50 seeds. `just quick main` checks a branch.
[group("main")]
quick *since:
    ci/quick.sh {{since}}

# Before a commit: the first tier of tests, the lints, the Python client and 100 seeds.
[group("main")]
ci: (ci-full "ci")

# Run every gate whose files have changed since it passed. `just ci-full NAME` runs one, and `--list` names them.
[group("main")]
ci-full *steps:
    @ci/steps.py {{steps}}

# Run every search with new seeds, as the nightly workflow does. `just campaign "" 10` takes ten minutes.
[group("main")]
campaign first_seed="" minutes="50":
    ci/sim/campaign.sh {{quote(first_seed)}} {{minutes}}

# Run the deep searches, check the other platforms and the benchmarks, and build the binary that ships.
[group("main")]
release: (ci-full "release")

# Run the tests that need only Rust and a C compiler.
[group("check")]
test:
    ci/test.sh

# Check formatting, lints and licences, in all workspaces.
[group("check")]
check:
    ci/lint/check.sh
    ci/lint/workspaces.sh

# Check and test everything in Python and JavaScript.
[group("check")]
scripts: (ci-full "lints python-client wheel pages")

# Install the tools that the gates need.
[group("check")]
tools:
    ci/tools.sh install all

# Find changes of the core that no test detects: `just mutants`, `just mutants claim`, `just mutants again`.
[group("check")]
mutants *options:
    ci/sim/mutants.sh {{options}}

# List the functions of the core that fewer than 1 seed in 500 executes. `--lines` lists lines.
[group("check")]
reach *options:
    ci/sim/reach.py {{options}}

# Fuzz a decoder: one of the names in fuzz/fuzz_targets. Needs `cargo install cargo-fuzz`.
[group("check")]
fuzz-bytes target="message" seconds="60":
    cd fuzz && cargo fuzz run --sanitizer none {{target}} -- -max_total_time={{seconds}} -rss_limit_mb=1024

# Simulate the cart scenario, and the same with last-write-wins.
[group("simulate")]
sim seed="42":
    cargo run --release --bin cartwheel-lab -- sim run sim-scenarios/shopping-cart.toml --seed {{seed}}
    cargo run --release --bin cartwheel-lab -- sim run sim-scenarios/shopping-cart-lww.toml --seed {{seed}}

# Rebuild after a small change, and run seeds of the swarm. Options go to `cartwheel fuzz`.
[group("simulate")]
swarm seeds="0..100" *options:
    cargo run --profile quick --bin cartwheel-lab -- fuzz --seeds {{seeds}} {{options}}

# Fuzz the scenarios that execute the lines you have changed. `just aim main` compares with a branch.
[group("simulate")]
aim *options:
    ci/sim/aim.py {{options}}

# Run the cart scenario and the swarms with many seeds, and the other scenarios with a few.
[group("simulate")]
fuzz seeds="0..1000":
    ci/sim/fuzz.sh {{seeds}}

# Run every ordinary event in every layout, or only the drills with `name` in theirs (docs/contribute/testing.md).
[group("simulate")]
drills seeds="0..20" name="" settings="":
    TEST_TIME_LIMIT=4h CARTWHEEL_DRILL_SETTINGS={{quote(settings)}} CARTWHEEL_DRILL_SEEDS={{quote(seeds)}} CARTWHEEL_DRILLS={{quote(name)}} {{optimized}} --test drills -- --ignored no_wrong_answer

# Run the drills that these seeds draw, and count the failures of each kind (docs/contribute/testing.md).
[group("simulate")]
drawn-drills seeds="0..100" words="" settings="":
    TEST_TIME_LIMIT=4h CARTWHEEL_DRILL_SETTINGS={{quote(settings)}} CARTWHEEL_DRILLS={{quote(words)}} CARTWHEEL_DRILL_SEEDS={{quote(seeds)}} {{optimized}} --test drills -- --ignored drawn::campaign

# Plant real bugs of similar systems, and check that the simulator finds them.
[group("simulate")]
museum:
    cargo run --release --bin cartwheel-lab -- museum

# Run the shipped node under madsim: `just madsim --seeds 0..1000`, `--trace`, `--sabotage NAME` (docs/contribute/testing.md).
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
digests *also:
    cargo build --profile quick --bin cartwheel-lab
    ci/sim/digests.py "${CARGO_TARGET_DIR:-target}/quick/cartwheel-lab" --accept digests {{also}}

# Write the digests, and also accept how many of these seeds use each exemption. First find out why more do.
[group("regenerate")]
exemptions: (digests "exemptions")

# Accept today's instruction counts of a put, a get and 20 seeds.
[group("regenerate")]
accept-cost reason:
    binary=$(ci/binary.sh) && ci/real/cost.py "$binary" --accept {{quote(reason)}}

# Check the budgets of the drills, and update the tables in crates/app/tests/drills/costs.md.
[group("regenerate")]
costs:
    CARTWHEEL_UPDATE=1 {{optimized}} --test drills -- --ignored costs::

# Generate the Rust code of Riak's .proto files again.
[group("regenerate")]
protos:
    cargo run --locked --manifest-path ci/protos/Cargo.toml

# Write the manual's tables of oracles and counters from their doc comments.
[group("regenerate")]
tables:
    ci/docs/tables.py

# Draw the figures of the docs again.
[group("regenerate")]
figures:
    ci/docs/figures.sh

# Build the fastest binary, target/dist/cartwheel. It needs llvm-profdata, and takes several times as long as a release build.
[group("build")]
dist:
    ci/dist.sh

# Build the Debian package, target/debian/cartwheel_*.deb. It needs `cargo install cargo-deb`.
[group("build")]
deb:
    cargo build --release --locked
    ci/deb.sh "${CARGO_TARGET_DIR:-target}/release/cartwheel"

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

# Compare three nodes with a bare replicator, and with `--etcd` also with etcd (docs/measurements.md). Other options go to `cartwheel bench`.
[group("measure")]
bench-cluster *options:
    bench/cluster.sh {{options}}

# Print what each feature and interface, large values, expiry, the simulator and puts cost, as ratios beside their goals (docs/measurements.md).
[group("measure")]
bench-costs *options:
    python3 -B bench/costs {{options}}

# Measure how fast new disks, hints, backups, exports and imports move data (docs/measurements.md).
[group("measure")]
bench-bulk *options:
    python3 -B bench/costs/bulk.py {{options}}

# Compare the latency while data moves with that of a cluster at rest (docs/measurements.md).
[group("measure")]
bench-background seconds="40":
    bench/background.sh {{seconds}}

# Measure what requests, space and starts cost as a store outgrows memory (docs/measurements.md).
[group("measure")]
bench-growth:
    bench/growth.sh
    python3 -B bench/costs/sizing.py

# Compare the CPU time of carts as applications with the built-in ones, and of causes with shrinking (docs/measurements.md). Needs the Python package.
[group("measure")]
bench-applications:
    cargo build --release -p cartwheel-app --example cart_load
    python bench/applications.py target/release/examples/cart_load
    python bench/causes.py

# Measure how soon the explorer shows a changed run, and how long a large page takes to draw.
[group("measure")]
bench-page:
    cargo build --release
    npm install --silent --no-save --prefix ci
    node ci/pages/bench.mjs

# Measure how soon the playground plays, and its CPU time beside the native binary's (docs/measurements.md).
[group("measure")]
bench-playground: playground
    cargo build --release
    npm install --silent --no-save --prefix ci
    node ci/site/speed.mjs
