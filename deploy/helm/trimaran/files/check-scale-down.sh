#!/usr/bin/env bash
# Fails if a change to NEW_BROKERS brokers would remove one that has replicas. templates/scale-down-check.yaml sets the
# variables. OLD_BROKERS is unset before the first installation.
set -euo pipefail

old_brokers=${OLD_BROKERS:-0}

drain_command() {
    echo "  $KUBECTL_EXEC trimaran broker drain $1"
}

# The cluster cannot say where the replicas are, for the reason $1. Only a change that removes no broker may proceed.
exit_without_replica_counts() {
    if ((old_brokers <= NEW_BROKERS)); then
        echo "brokers.replicas does not decrease."
        exit 0
    fi
    echo "error: cannot find out whether the brokers that would be removed have replicas: $1"
    echo "Repair the cluster with brokers.replicas=$old_brokers. Then drain these brokers, and try again:"
    for ((id = old_brokers - 1; id >= NEW_BROKERS; id--)); do drain_command "$id"; done
    exit 1
}

if [ -v TRIMARAN_CA_FILE ]; then printf '%s\n' "${AUTHORITY:-}" "${EXTRA_AUTHORITIES:-}" >"$TRIMARAN_CA_FILE"; fi
response=$(timeout 40 trimaran broker list --json 2>&1) || exit_without_replica_counts "${response:-the request timed out}"

# The image has no JSON parser. The command prints one field on each line.
states=() replicas=() is_current=false
while IFS=' :,' read -r field value _; do
    case $field in
    broker_id) id=$value ;;
    state) states[id]=$value ;;
    replicas) replicas[id]=$value ;;
    # Only the active controller knows the heartbeats. The metadata of another one may be stale.
    last_contact_ms) if [ "$value" != null ]; then is_current=true; fi ;;
    esac
done <<<"${response//\"/}"
$is_current || exit_without_replica_counts "no controller is active"

status=0
for id in "${!replicas[@]}"; do
    if ((id < NEW_BROKERS || replicas[id] == 0)); then continue; fi
    # A broker beyond the old number was removed earlier if it is fenced, and otherwise added with `kubectl scale`.
    if [ -v OLD_BROKERS ] && ((id >= old_brokers)) && [ "${states[id]}" = fenced ]; then continue; fi
    echo "error: brokers.replicas=$NEW_BROKERS would remove broker $id, which has ${replicas[id]} replicas. Drain it, and try again:"
    drain_command "$id"
    status=1
done
if ((status == 0)); then echo "No broker with replicas is removed."; fi
exit $status
