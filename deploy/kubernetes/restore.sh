#!/usr/bin/env bash
# Restores every member of a backup from the volume of backup.yaml, in kubectl's current namespace.
# docs/operate/backup.md has the steps before and after.
#
#   ./restore.sh BACKUP [NODE...]      BACKUP is a folder, such as 2026-11-28T020000Z, which ends a backup job's log
#
# The data passes through this machine. After a failure, name the nodes that are still to be restored.
set -euo pipefail
cd "$(dirname "$0")"
backup=${1-}
[[ $backup =~ ^[A-Za-z0-9._-]+$ ]] || { echo "usage: $0 BACKUP [NODE...]" >&2; exit 2; }
wanted=" ${*:2} "
# A pod that has not started by then lacks a machine, a volume or an image.
START_SECONDS=${START_SECONDS:-600}

fail() { # fail JOB WHY
  {
    kubectl describe pods --selector "job-name=$1" | tail -n 20
    kubectl logs --selector "job-name=$1" --all-containers --ignore-errors --tail 20
    echo "$1 $2. Start no node before all are restored."
  } >&2 || true
  exit 1
}

start() { # start JOB FILE [NODE]
  kubectl delete job "$1" --ignore-not-found --cascade=foreground >/dev/null
  sed "s/@BACKUP@/$backup/g; s/@NODE@/${3-}/g" "$2" | kubectl apply -f - >/dev/null
}

pod() { # pod JOB JSONPATH
  kubectl get pods --selector "job-name=$1" --output "jsonpath={.items[*]$2}"
}

wait_for() { # wait_for JOB JSONPATH PATTERN
  local deadline=$((SECONDS + START_SECONDS))
  until [[ $(pod "$1" "$2") == $3 ]]; do
    [ "$(pod "$1" .status.phase)" != Failed ] || fail "$1" "has failed"
    if [ -n "$(pod "$1" '.status.initContainerStatuses[*].state.running')" ]; then
      deadline=$((SECONDS + START_SECONDS))
    fi
    ((SECONDS < deadline)) || fail "$1" "has not started within $START_SECONDS s"
    sleep 2
  done
}

trap 'kubectl delete job restore-source --ignore-not-found >/dev/null' EXIT
echo "verifying $backup"
start restore-source restore-source.yaml
wait_for restore-source .status.phase Running
source=$(pod restore-source .metadata.name)
folders=$(kubectl exec "$source" -c send -- sh -c "cd /backups/$backup && ls -d */ | tr -d /")

for node in "${@:2}"; do
  grep -qx "$node\(%.*\)\?" <<<"$folders" || { echo "$backup has no node $node" >&2; exit 2; }
done

for folder in $folders; do
  # The folder of a node that has joined again ends with its generation.
  node=${folder%%%*}
  [[ $# = 1 || $wanted == *" $node "* ]] || continue
  job=restore-$node

  echo "$node: copying"
  start "$job" restore.yaml "$node"
  wait_for "$job" '.status.initContainerStatuses[0].state.running' '?*'
  target=$(pod "$job" .metadata.name)
  kubectl exec "$source" -c send -- tar -c -C "/backups/$backup/$folder" . |
    kubectl exec -i "$target" -c receive -- sh -ec 'rm -rf /data/to-restore; mkdir /data/to-restore; tar -x -C /data/to-restore' ||
    fail "$job" "has not received its backup"

  echo "$node: restoring"
  kubectl exec "$target" -c receive -- touch /signal/received
  wait_for "$job" .status.phase Succeeded
  kubectl delete job "$job" >/dev/null
  echo "$node: restored"
done
