#!/usr/bin/env bash
# Runs the commands in README.md, docs/ and examples/README.md as a reader would type them: page by page, each
# with its own directory and cluster. If a command's trailing comment starts with JSON or an HTTP status, the
# output must contain it. If it starts with `fails`, the exit status must be 1. Blocks marked `shell` are not
# run: they need a different cluster, and are tested separately. On a page with the comment `<!-- transcripts -->`,
# the commands in `console` blocks are run too, and must print the lines below them. `...` stands for any text.
#
#   ci/docs/commands.sh [PAGE...]
#
# `cargo test` must have built the examples and cartwheel-lab.
set -euo pipefail
shopt -s globstar
cd "$(dirname "$0")/../.."
source ci/nodes.sh

CARTWHEEL_BINARY=$(ci/binary.sh)
export CARTWHEEL_BINARY

# Use a new network namespace if possible (only as root), so that all default ports are free. Downloads use
# the original one through file descriptor 9.
if [ -z "${DOCS_NETWORK-}" ] && unshare --net ip link set lo up 2>/dev/null; then
  exec 9</proc/self/ns/net
  DOCS_NETWORK='nsenter --net=/proc/self/fd/9' exec unshare --net "$0" "$@"
fi
[ -z "${DOCS_NETWORK-}" ] || ip link set lo up

# These commands are not run, because
# - other steps of CI run the build, the tests, the scripts in ci/, and what `just` calls;
# - handoff_storm takes half a minute, and replaces a figure in the docs;
# - `paper all` takes minutes, and is part of `just ci-full`;
# - `riak` is another product.
skipped='^ *(cargo test|cargo build --release|export PATH=|just|RUST_LOG=\S+ just|ci/|cargo .* handoff_storm|cartwheel paper all|riak)\b'

# Substitutions for system directories, long runs, downloads, and hosts that do not exist.
replaced='
s#/(tmp|etc|usr/local)/#$here/\1/#g
/# fails/! s/--seeds (0\.\.)?[0-9]+/--seeds 1/
s/--duration 1m//
s/cartwheel paper pbs/& --trials 10000/
s/cartwheel real/& --duration 3s/
s/cartwheel bench/& --duration 1s --warmup 100ms --records 100/
s/.*--until 0\.74s/sleep 2; &/
s/\S*(pip|npm) install/$DOCS_NETWORK &/
s/(old|new)-host/127.0.0.1/g
s/n1\.shop\.example:8443/localhost:8100/
s/=ca\.pem/=tls\/ca.pem/
'

target=$(realpath "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d)
trap 'stop_all; rm -rf "$work"' EXIT
mkdir "$work/bin"
ln -s "$CARTWHEEL_BINARY" "$work/bin/cartwheel"
export PATH=$work/bin:$PATH
unset "${!CARTWHEEL_@}"

cartwheel() {
  if [ "$1" = explore ]; then # It runs until Ctrl-C, and must have printed its address by then.
    timeout --foreground --preserve-status --signal INT 120 cartwheel "$@" >explore.log 2>&1 &
    wait_until $! explore.log grep '^open .*http' explore.log || return
    rm explore.log
    kill -ALRM $! # Makes `timeout` expire.
    wait $!
    return
  fi
  if [ "$1" != dev ] || [ "${2-}" = add ]; then
    timeout --foreground 300 cartwheel "$@"
    return
  fi
  # `dev` runs until the end of the page. If it fails, stop, because later commands could reach someone else's
  # cluster.
  start_cluster "$work/bin/cartwheel" dev.log "${@:2}" 2>&3 || { echo "$page: cartwheel $*" >&3; exit 1; }
  cat dev.log
}

cargo() {
  case "$*" in
    "lab "*) "$target/debug/cartwheel-lab" "${@:2}" ;;
    "run -- "*) cartwheel "${@:3}" ;;
    "run --release -- "*) cartwheel "${@:4}" ;;
    "run -p cartwheel-client --example shopping-cart"*)
      sleep 1 # Cargo would take about as long, which gives the nodes time to learn of a new bucket type.
      "$target/debug/examples/shopping-cart" "${@:7}" ;;
    *"--example read_policy") "$target/debug/examples/read_policy" ;;
    "run --release --example c3 -- "*) "$target/debug/examples/c3" "${@:6}" ;;
    *) command cargo "$@" ;;
  esac
}

curl() { command curl --silent --show-error --fail-with-body --max-time 30 "$@"; }

run() { # run COMMAND
  local status=0 wanted=0 text
  # A planted bug makes the scenario fail.
  [[ $1 != *"sim run"*--flaw* && $1 != *"# fails"* ]] || wanted=1
  [[ $1 != curl*"# 404"* ]] || wanted=22
  text=$(sed -nE 's/.*# (\{.*\}).*/\1/p; s/.*# ([0-9]{3}):.*/HTTP\/1.1 \1/p' <<<"$1")
  eval "$1" >"$work/output" 2>&1 </dev/null || status=$?
  if [ "$status" != "$wanted" ] || [[ $(<"$work/output") != *"$text"* ]]; then
    printf '\n%s: %s\n' "$page" "$1"
    printf 'exit status %s, expected %s. Output:\n%s\n\n' "$status" "$wanted${text:+ and $text}" "$(<"$work/output")"
    failed=1
  fi
}

check_transcript() { # check_transcript COMMAND OUTPUT
  eval "$1" >"$work/output" 2>&1 </dev/null
  local pattern
  pattern=$(sed -E 's/[][\\*?(|]/\\&/g; s/\.\.\./*/g' <<<"$2")
  # shellcheck disable=SC2053
  [[ $(<"$work/output") == $pattern ]] && return
  printf '\n%s: %s\nis quoted as\n%s\nbut prints\n%s\n\n' "$page" "$1" "$2" "$(<"$work/output")"
  failed=1
}

# Prints the page's commands. Each block keeps its ```sh line, because it starts in the page's directory. A command of
# a transcript follows its output, whose lines start with `> `.
commands_of() {
  awk '
    function flush() { if (typed) print output typed; typed = output = "" }
    /<!-- transcripts -->/ { has_transcripts = 1 }
    /^ *```/ { flush(); inside = /```sh$/; transcript = has_transcripts && /```console$/; if (!inside) next }
    inside
    transcript && /^\$ / { flush(); typed = $0; next }
    transcript { output = output "> " $0 "\n" }
  ' "$1"
}

page() { # page FILE: must run in a subshell, which exits at the end of the page
  set +eu
  page=$1 here=$work/$1 failed=0 command= quoted=
  commands=$(commands_of "$page" | grep -vE "$skipped" | sed -E "$replaced")
  grep -q '^ *[^ `]' <<<"$commands" || exit 0
  echo "$page"
  mkdir -p "$here"/{tmp,etc/bash_completion.d,usr/local}
  cp -r examples "$here"
  cd "$here" || exit 1
  exec 3>&1
  trap stop_all EXIT

  if [[ $commands =~ 8098|cartwheel\ (cluster|admin)|--flight && ! $commands =~ (cartwheel|--)\ dev ]]; then
    cartwheel dev --tls --data . >/dev/null
  fi
  if [[ $commands =~ cluster\ join ]]; then # The page describes how to write the configuration of n4 and start it.
    cartwheel dev add --data . >/dev/null
    start_node "$work/bin/cartwheel" n4.log n4/node.toml
    for _ in {1..100}; do cartwheel cluster status | grep -q joining && break; sleep 0.1; done
  fi

  while IFS= read -r line; do
    [[ $line != *'```sh' ]] || { cd "$here"; continue; }
    if [ -z "$command" ]; then
      [[ $line != '> '* ]] || { quoted+=${line:2}$'\n'; continue; }
      [[ $line != '$ '* ]] || { check_transcript "${line:2}" "${quoted%$'\n'}"; quoted=; continue; }
    fi
    command+=$line
    [[ $command != *'<<EOF'* || $line == EOF ]] || { command+=$'\n'; continue; }
    [[ $line != *\\ ]] || { command+=$'\n'; continue; }
    run "$command"
    command=
  done <<<"$commands"
  exit $failed
}

[ $# -gt 0 ] || set -- README.md docs/**/*.md examples/README.md
failed=0
for file; do
  page "$file" & # If this shell is stopped while it waits, it stops the page.
  wait $! || failed=1
done
exit $failed
