# Helpers for scripts that run several checks, some of them in the background. Source this file.

export CARGO_TERM_COLOR=never
# Each build starts from scratch and is used once, so incremental compilation would only cost time.
export CARGO_INCREMENTAL=0

logs=$(mktemp -d)
declare -A started
trap 'for job in $(jobs -p); do kill -- "-$job" 2>/dev/null || true; done; rm -rf "$logs"' EXIT

step() { echo; echo "=== $1 ($(date -u +%H:%M:%S))"; }

# Each job gets its own process group, so that its children can be killed with it after a failure.
start() { # start NAME COMMAND...
  set -m
  "${@:2}" </dev/null >"$logs/$1" 2>&1 &
  set +m
  started[$1]=$!
}

# A job's output is printed only here, so that the end of the log always shows the failure.
finish() { # finish NAME
  step "$1"
  tail -n +1 --follow --pid "${started[$1]}" "$logs/$1"
  wait "${started[$1]}"
}
