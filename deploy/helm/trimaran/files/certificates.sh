#!/usr/bin/env bash
# Writes the node's keystore and truststore, which the server reloads when they change.
#
#   certificates.sh issue NODE HOSTS DAYS    writes them for a new pod
#   certificates.sh watch SECONDS            keeps them in step with the authority's Secret and tls.extraAuthorities
#
# Kubernetes updates each pod's volumes at another time. A changed authority is therefore applied in three steps, SECONDS
# apart: trust it, present a certificate that it has issued, and stop trusting the previous one. All state but the timer is
# in files, so a restart of the container only delays the next step.
set -euo pipefail
shopt -s nullglob

secret=/etc/trimaran/authority
output=/run/trimaran
# This directory has the arguments of `issue`, the certificates of the current and the previous authorities, and a keystore
# that is not in use yet.
state=$output/rotation

# Writes the text $2 to the file $1 atomically.
replace() {
    printf '%s\n' "$2" >"$1.new"
    mv "$1.new" "$1"
}

stage_keystore() {
    trimaran certs create-node "$node" --host "$hosts" --days "$days" --dir $state --force \
        --issuer-cert $secret/tls.crt --issuer-key $secret/tls.key --json
}

update_truststore() {
    local file trusted
    trusted=$(for file in "$state"/*.crt /etc/trimaran/config/extra-authorities.pem; do printf '%s\n' "$(<"$file")"; done)
    if [ ! -e $output/ca.pem ] || [ "$trusted" != "$(<$output/ca.pem)" ]; then
        replace $output/ca.pem "$trusted"
        echo "updated the trusted authorities"
    fi
}

# Starts a rotation to the authority whose certificate is $1, unless it cannot issue certificates.
start_rotation() {
    local message
    if ! message=$(stage_keystore 2>&1); then
        if [ "$message" != "${last_error:-}" ]; then
            echo "error: the authority's Secret is unusable, so the previous certificates stay in use: $message" >&2
        fi
        last_error=$message
        return
    fi
    last_error=
    cp $state/current.crt "$state/previous-$EPOCHREALTIME.crt"
    replace $state/current.crt "$1"
    SECONDS=0
    echo "the authority has changed; $node gets a new certificate in $step_seconds s"
}

advance_rotation() {
    local authority previous=("$state"/previous-*.crt)
    authority=$(cat $secret/tls.crt 2>/dev/null) || true
    if [ "$authority" != "$(<$state/current.crt)" ]; then
        start_rotation "$authority"
    elif ((SECONDS < step_seconds)); then
        return
    elif [ -e "$state/$node.pem" ]; then
        mv "$state/$node.pem" $output
        SECONDS=0
        echo "replaced the certificate of $node; the previous authority is trusted for another $step_seconds s"
    elif ((${#previous[@]} > 0)); then
        rm "${previous[@]}"
        echo "the rotation is complete"
    fi
}

case $1 in
issue)
    node=$2 hosts=$3 days=$4
    rm -rf $state
    mkdir $state
    echo "$node $hosts $days" >$state/arguments
    replace $state/current.crt "$(<$secret/tls.crt)"
    stage_keystore
    mv "$state/$node.pem" $output
    update_truststore
    ;;
watch)
    step_seconds=$2
    read -r node hosts days <$state/arguments
    # The first process of a container ignores SIGTERM unless it has a handler.
    trap 'exit 0' TERM
    while sleep 2; do
        advance_rotation
        update_truststore
    done
    ;;
esac
