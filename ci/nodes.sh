# Starts and stops real nodes, and the servers beside them. Source this file, and call `stop_all` on exit.
# After each `start` function, `$!` is the new process.

# The logs, and the folders of `cartwheel dev`, that have not been searched for panics yet.
unchecked_logs=()

start() { # start LOG COMMAND...
  unchecked_logs+=("$(realpath -m "$1")")
  "${@:2}" >>"$1" 2>&1 &
}

# Retries COMMAND until it succeeds. Prints the end of the log and fails if the process exits, or after five
# minutes.
wait_until() { # wait_until PID LOG COMMAND...
  local deadline=$((SECONDS + 300))
  until "${@:3}" >/dev/null 2>&1; do
    if ! kill -0 "$1" 2>/dev/null || ((SECONDS > deadline)); then
      echo "a server did not start; $2 ends with:" >&2
      tail -n 20 "$2" >&2
      return 1
    fi
    sleep 0.1
  done
}

# Starts `cartwheel dev`, and waits until all its nodes serve.
start_cluster() { # start_cluster BINARY LOG OPTION...
  : >"$2" # An earlier cluster may have written "ready".
  local option previous='' folder=cartwheel-dev
  for option in "${@:3}"; do
    [ "$previous" != --data ] || folder=$option
    previous=$option
  done
  unchecked_logs+=("$(realpath -m "$folder")")

  start "$2" "$1" dev "${@:3}"
  wait_until $! "$2" grep ^ready "$2"
}

# Starts one node. It does not wait, because a new node serves only after it has joined.
start_node() { # start_node BINARY LOG CONFIG
  start "$2" "$1" serve --config "$3"
}

# Stops one process, and returns its exit status.
stop() { # stop PID
  local status=0
  kill "$1" && wait "$1" || status=$?
  exit_after_panic
  return $status
}

# Stops all jobs of this shell, and waits for them, because nodes write during shutdown.
stop_all() {
  kill $(jobs -p) 2>/dev/null || true
  wait
  exit_after_panic
  unchecked_logs=()
}

# A node survives some panics, so only its log shows them.
exit_after_panic() {
  local path panics
  panics=$(for path in "${unchecked_logs[@]}"; do grep -asH panicked "$path" "$path"/*/node.log || true; done)
  [ -z "$panics" ] || { printf 'a node has panicked:\n%s\n' "$panics" >&2; exit 1; }
}
