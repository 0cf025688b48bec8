#!/usr/bin/env bash
# The preStop hook of every server. It delays SIGTERM while stopping the node would stop writes. If the time runs out, it
# fails with the reason, which Kubernetes records in the event FailedPreStopHook.
set -euo pipefail

wait_seconds=$1 liveness_url=$2 service=$3 cluster_domain=$4
round_seconds=3

# Kubernetes also runs this hook before it restarts a server that has failed its liveness probe. Like that probe, the
# request carries no credentials and verifies no certificate.
is_alive() {
    curl --silent --fail --insecure --noproxy '*' --max-time 5 --output /dev/null "$liveness_url"
}

# An uninstallation deletes the Service. The second name distinguishes that from a failure of DNS.
is_uninstalled() {
    ! getent hosts "$service" >/dev/null && getent hosts "kubernetes.default.svc.$cluster_domain" >/dev/null
}

# No other node can take over from the only one of its role.
if [ "$(</etc/trimaran/config/replicas)" = 1 ]; then exit 0; fi

futile_rounds=0
while ((futile_rounds < 2)); do
    status=0
    reason=$(trimaran-server /run/trimaran/server.properties --can-stop $round_seconds 2>&1) || status=$?
    if ((status != 1 || SECONDS + round_seconds >= wait_seconds)); then
        echo "$reason"
        exit "$status"
    fi
    if is_uninstalled || ! is_alive; then futile_rounds=$((futile_rounds + 1)); else futile_rounds=0; fi
    sleep 0.2
done
