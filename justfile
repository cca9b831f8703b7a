# The commands for contributors. CI calls the same scripts.

optimized := "ci/test.sh --profile optimized"

_default:
    @{{just_executable()}} --list

# Check formatting, lints, documentation and licences, in all workspaces.
check:
    ci/lint/check.sh
    ci/lint/workspaces.sh

# Compare the public API with that of the last release. `just api release` makes it the released one.
api *action:
    ci/api/check.sh {{action}}

# Run the tests that need only Rust and a C compiler.
test:
    ci/test.sh

# Run the tests that need other tools or minutes. `just second-tier rust` runs only those in Rust.
second-tier *part:
    ci/second-tier.sh {{part}}

# Install the tools that the second tier and the lints need.
tools:
    ci/tools.sh install

# Check and test everything in Python and JavaScript.
scripts:
    ci/scripts.sh

# Simulate the cart scenario, and the same with last-write-wins.
sim seed="42":
    cargo run --release -- sim run sim-scenarios/shopping-cart.toml --seed {{seed}}
    cargo run --release -- sim run sim-scenarios/shopping-cart-lww.toml --seed {{seed}}

# Rebuild after a small change, and run seeds of the swarm. Options go to `cartwheel fuzz`.
swarm seeds="0..100" *options:
    cargo run --profile quick -- fuzz --seeds {{seeds}} {{options}}

# Build the fastest binary, target/dist/cartwheel. It needs llvm-profdata, and takes several times as long as a release build.
dist:
    ci/dist.sh

# Build target/playground.html, the simulator in one web page.
playground:
    ci/site/playground.sh

# Build target/site: the manual, the API docs and the playground.
site:
    ci/site/build.sh

# Run the cart scenario and the swarms with many seeds, and the other scenarios with a few.
fuzz seeds="0..1000":
    ci/sim/fuzz.sh {{seeds}}

# Run the shipped node under madsim: `just madsim --seeds 0..1000`, `--trace`, `--sabotage NAME` (docs/lab/madsim.md).
madsim *options:
    cd madsim && cargo run --locked -- {{options}}

# Compare the speed of the simulator with a bare event loop, madsim and turmoil. `--json` prints JSON.
bench *options:
    cd bench && cargo run --release --locked -- {{options}}

# Compare three nodes with a bare replicator, and with `--etcd` also with etcd (docs/operate/benchmarks.md). Other options go to `cartwheel bench`.
bench-cluster *options:
    bench/cluster.sh {{options}}

# Print what large values, expiry, the simulator and puts cost, as ratios beside their goals (docs/operate/benchmarks.md).
bench-costs *options:
    python3 -B bench/costs {{options}}

# Compare the latency while data moves with that of a cluster at rest (docs/operate/performance.md).
bench-background seconds="40":
    bench/background.sh {{seconds}}

# Measure what requests, space and starts cost as a store outgrows memory (docs/operate/performance.md).
bench-growth:
    bench/growth.sh
    python3 -B bench/costs/sizing.py

# Compare the CPU time of carts as applications with that of the built-in ones (docs/use/testing.md). Needs the Python package.
bench-applications:
    cargo build --release -p cartwheel-app --example cart_load
    python bench/applications.py target/release/examples/cart_load

# Measure how soon the explorer shows a changed run, and how long a large page takes to draw (docs/design/explanations.md).
bench-page:
    cargo build --release
    npm install --silent --no-package-lock --prefix ci
    node ci/pages/bench.mjs

# Measure how soon the playground plays, and its CPU time beside the native binary's (docs/lab/playground.md).
bench-playground: playground
    cargo build --release
    npm install --silent --no-package-lock --prefix ci
    node ci/site/speed.mjs

# Run everything that CI runs for each change.
ci:
    .ci/run

# Run CI, and then the checks that take too long for it. CONTRIBUTING.md lists them.
ci-full $CARGO_INCREMENTAL="0":
    .ci/run
    ci/second-tier.sh libraries
    ci/lint/workspaces.sh
    ci/docs/commands.sh
    {{optimized}} --test examples -- --ignored
    cargo build --release --locked
    CARTWHEEL_BINARY=target/release/cartwheel ci/sim/scenarios.sh
    CARTWHEEL_BINARY=target/release/cartwheel ci/sim/fuzz.sh 500..1500
    ci/sim/any-language.sh
    ci/sim/madsim.sh
    ci/real/bench.sh
    TEST_TIME_LIMIT=1h CARTWHEEL_ROUNDS=10000 CARTWHEEL_BINARY=$PWD/target/release/cartwheel ci/test.sh --test real -- --include-ignored reused_keys
    TEST_TIME_LIMIT=1h CARTWHEEL_HISTORIES=1500..200000 {{optimized}} --test records -- short_histories
    CARTWHEEL_HISTORIES=0..8 {{optimized}} --test records -- --ignored
    ci/sim/pairs.sh 1500..20000
    TEST_TIME_LIMIT=1h CARTWHEEL_DAMAGE_TRIALS=0..100 CARTWHEEL_BINARY=$PWD/target/release/cartwheel ci/test.sh --test real -- --include-ignored damage_trials
    TEST_TIME_LIMIT=1h CARTWHEEL_CRASH_IMAGES=2000 CARTWHEEL_FLIPS_PER_FILE=40 {{optimized}} --test store -- --include-ignored crash_images a_flipped_bit
    CARTWHEEL_BINARY=$PWD/target/release/cartwheel ci/test.sh --test real -- --ignored full_disks
    CARTWHEEL_DISK_TRIALS=0..9 ci/test.sh --lib -- --ignored a_full_disk_regains
    {{just_executable()}} drills
    ci/real/one-fault.sh
    ci/real/slow_links.py target/release/cartwheel
    TEST_TIME_LIMIT=1h CARTWHEEL_DEVIATIONS=3 {{optimized}} --test stories -- --include-ignored schedules::
    ci/site/playground.sh clippy
    ci/site/build.sh
    CARTWHEEL_BINARY=target/release/cartwheel node --test --test-timeout=1200000 ci/site/site.test.mjs
    ci/real/prometheus.sh
    conformance/run.sh
    cargo run --release --locked -- paper all
    ci/scripts.sh ray
    ci/dist.sh

# Run every ordinary event in every layout, or only the drills with `name` in theirs (docs/design/drills.md).
drills seeds="0..20" name="":
    TEST_TIME_LIMIT=4h CARTWHEEL_DRILL_SEEDS={{quote(seeds)}} CARTWHEEL_DRILLS={{quote(name)}} ci/test.sh --release --test drills -- --ignored no_wrong_answer

# Check the budgets of the drills, and update the table in docs/operate/failure-costs.md.
costs:
    CARTWHEEL_UPDATE=1 ci/test.sh --release --test drills -- --ignored costs::

# Plant real bugs of similar systems, and check that the simulator finds them.
museum:
    cargo run --release -- museum

# Write the new digests of 500 swarm seeds, after a change that changes them.
digests:
    cargo run --profile quick -- fuzz --seeds 0..500 --digests > ci/sim/digests.txt

# Write the digests, and also accept how often these seeds use each exemption. First find out why a sum has grown.
exemptions:
    sums=$(cargo run --profile quick -- fuzz --seeds 0..500 --digests 2>&1 > ci/sim/digests.txt) && echo "$sums" | grep -E '^(exemption|skipped) ' > ci/sim/exemptions.txt

# Generate the Rust code of the .proto files again.
protos:
    cargo run --locked --manifest-path ci/protos/Cargo.toml

# Draw the figures of the docs again.
figures:
    ci/docs/figures.sh

# Find changes of the core that no test detects: `just mutants`, `just mutants claim`, `just mutants again`.
mutants *options:
    ci/sim/mutants.sh {{options}}

# Run scenarios on real nodes, with their full duration. `just real whole OLD_BINARY` upgrades from another build.
real *options='whole':
    ci/real/scenarios.sh {{options}}

# Give five real nodes 30 single faults, and check every answer to both clients. `just one-fault OLD_BINARY` begins with a rolling upgrade.
one-fault *old_binary:
    ci/real/one-fault.sh {{old_binary}}

# Fuzz a decoder: hello, peer_frames, link, message, http, pb, cluster or security_file. Needs `cargo install cargo-fuzz`.
fuzz-bytes target="message" seconds="60":
    cd fuzz && cargo fuzz run --sanitizer none {{target}} -- -max_total_time={{seconds}}

# Run the public Riak clients and their test suites against three nodes. `just riak-clients counters` runs only tests with that name.
riak-clients *feature:
    conformance/run.sh {{feature}}
