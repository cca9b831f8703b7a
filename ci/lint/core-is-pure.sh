#!/usr/bin/env bash
# Checks that the core and the journal are pure: they are no_std, and use no floats, hash maps, async
# functions, logging, experiments or unsafe code. Then checks the dependencies between the crates.
set -euo pipefail
cd "$(dirname "$0")/../.."

for crate in core server/journal; do
  grep -q '^#!\[no_std\]' crates/$crate/src/lib.rs || { echo "crates/$crate is not no_std"; exit 1; }
  if grep -rnE '\b(std::|f32|f64|HashMap|HashSet|async fn|tracing::|experiment::|unsafe )' crates/$crate/src; then
    echo "crates/$crate names something that it must not (above)"
    exit 1
  fi
done

# A crate may depend only on the crates that this list allows. Dev-dependencies are not restricted.
allow() {
  local crate=$1 allowed=$2 found
  found=$(cargo tree --locked -p "$crate" --edges normal --depth 1 --prefix none --format '{p}' |
    awk '{print $1}' | tail -n +2 | { grep '^cartwheel' || true; } | sort -u | tr '\n' ' ')
  for name in $found; do
    case " $allowed " in
      *" $name "*) ;;
      *) echo "$crate must not depend on $name; allowed: ${allowed:-nothing of ours}"; exit 1 ;;
    esac
  done
}
allow cartwheel-experiment ""
allow cartwheel-core "cartwheel-experiment"
allow cartwheel-check ""
allow cartwheel-spec ""
allow cartwheel-wire "cartwheel-core"
allow cartwheel-link "cartwheel-core cartwheel-wire"
allow cartwheel-journal ""
allow cartwheel-allocator ""
allow cartwheel-toml ""
allow cartwheel-campaign ""
allow cartwheel-dial ""
allow cartwheel-store "cartwheel-core cartwheel-journal cartwheel-wire"
allow cartwheel-flight "cartwheel-core cartwheel-wire"
allow cartwheel-riak "cartwheel-core cartwheel-wire"
allow cartwheel-http ""
allow cartwheel-plot ""
allow cartwheel-tables ""
allow cartwheel-parquet "cartwheel-tables"
allow cartwheel-load "cartwheel-plot cartwheel-riak"
allow cartwheel-sim "cartwheel-campaign cartwheel-core cartwheel-check cartwheel-experiment cartwheel-spec cartwheel-journal cartwheel-link cartwheel-toml cartwheel-wire"
allow cartwheel-scenarios "cartwheel-sim"
allow cartwheel-explorer "cartwheel-core cartwheel-scenarios cartwheel-sim"
allow cartwheel-app "cartwheel-campaign cartwheel-client cartwheel-core cartwheel-riak cartwheel-scenarios cartwheel-sim"
allow cartwheel-paper "cartwheel-core cartwheel-plot cartwheel-sim"
allow cartwheel-cli "cartwheel-plot cartwheel-sim"
allow cartwheel-runtime "cartwheel-core cartwheel-store cartwheel-toml"
allow cartwheel-tls "cartwheel-runtime cartwheel-core"
allow cartwheel-driver "cartwheel-runtime cartwheel-tls cartwheel-core cartwheel-dial cartwheel-wire cartwheel-link cartwheel-store cartwheel-riak"
allow cartwheel-node "cartwheel-driver cartwheel-runtime cartwheel-tls cartwheel-core cartwheel-wire cartwheel-link cartwheel-store cartwheel-flight cartwheel-riak cartwheel-toml"
allow cartwheel-bulk "cartwheel-core cartwheel-node cartwheel-parquet cartwheel-riak cartwheel-store cartwheel-tables cartwheel-wire"
allow cartwheel-real "cartwheel-core cartwheel-check cartwheel-wire cartwheel-http cartwheel-sim cartwheel-node cartwheel-riak"
# The feature `testing` also depends on the node, but it is off here.
allow cartwheel-client "cartwheel-core cartwheel-riak cartwheel-dial"
if cargo tree --locked -p cartwheel-lab --edges normal --prefix none | grep -E '^(tokio|parquet|cartwheel-(node|store|riak)) '; then
  echo "the simulator's commands must build without these (above)"
  exit 1
fi

# The CLI's `simulate`, `operate` and `data` modules may share code only through `common`, except that
# `operate` may also use `data`.
if (cd crates/cartwheel/src && { grep -rnE 'crate::(simulate|operate)' common* data* || grep -rn 'crate::data' common* simulate* ||
  grep -rn 'crate::operate' simulate* || grep -rn 'crate::simulate' operate*; }); then
  echo "a module of the command uses that of another audience (above); move what they share to common"
  exit 1
fi
