#!/usr/bin/env bash
# The init container of every pod. It writes the node's configuration and certificate to /run/trimaran, a memory volume
# that the server reads. templates/statefulsets.yaml sets the variables.
set -euo pipefail

output=/run/trimaran
node=$ROLE-$NODE_ID
hosts=$POD_NAME.$SERVICE_DOMAIN,${CERTIFICATE_HOSTS:-}
settings=("node.id=$NODE_ID")

fail() {
    echo "error: $*" >&2
    exit 2
}

add_rack() {
    [ -n "$RACK" ] || fail "rackAwareness is enabled, but this pod has no label $RACK_LABEL." \
        "Kubernetes copies the zone and the region from the node's labels since version 1.35, or 1.34 with the feature" \
        "gate PodTopologyLabelsAdmission. Label the node and delete this pod, or set rackAwareness.enabled=false."
    settings+=("broker.rack=$RACK")
}

add_external_listener() {
    local addresses host port=${EXTERNAL_PORT:-$((EXTERNAL_FIRST_PORT + NODE_ID))}
    if [ -n "${EXTERNAL_ADDRESSES:-}" ]; then
        IFS=, read -r -a addresses <<<"$EXTERNAL_ADDRESSES"
        host=${addresses[NODE_ID]:-}
        [ -n "$host" ] || fail "external.addresses has no entry for $node. Add one, and scale the brokers with Helm."
    elif [ -n "${EXTERNAL_DOMAIN:-}" ]; then
        host=$POD_NAME.$EXTERNAL_DOMAIN
    else
        host=$HOST_IP
    fi
    hosts+=,$host
    if [[ $host == *:* ]]; then host=[$host]; fi
    ADVERTISED_LISTENERS+=,EXTERNAL://$host:$port
}

issue_certificate() {
    bash /etc/trimaran/config/certificates.sh issue "$node" "$hosts" "$CERTIFICATE_DAYS"
    settings+=("ssl.keystore.location=$output/$node.pem")
}

# The server reads the mounted Secret itself, so that it loads renewed certificates without a restart.
use_ready_made_certificate() {
    local directory=/etc/trimaran/certificates file
    for file in ca.pem "$node.pem"; do
        [ -e "$directory/$file" ] || fail "the Secret of tls.nodeCertificatesSecret has no key $file. Add it."
    done
    [ ! -e $directory/ca.key ] || fail "the Secret of tls.nodeCertificatesSecret contains ca.key, with which every" \
        "pod could create any identity. Remove that key."
    settings+=("ssl.keystore.location=$directory/$node.pem")
}

[ -n "$NODE_ID" ] || fail "this pod has no label apps.kubernetes.io/pod-index. Enable the feature gate PodIndexLabel."
if [ -v RACK_LABEL ]; then add_rack; fi
if [ -v EXTERNAL_PORT ] || [ -v EXTERNAL_FIRST_PORT ]; then add_external_listener; fi
if [ -v ADVERTISED_LISTENERS ]; then settings+=("advertised.listeners=$ADVERTISED_LISTENERS"); fi
case $CERTIFICATE in
issue) issue_certificate ;;
ready-made) use_ready_made_certificate ;;
esac
printf '%s\n' "$(</etc/trimaran/config/server.properties)" "${settings[@]}" >$output/server.properties
