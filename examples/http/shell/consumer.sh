#!/usr/bin/env bash
# consumer.sh TOPIC GROUP: prints this member's share of the records, and commits them afterwards.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/client.sh"

receipt=
while :; do
    # Values arrive as text, because jq would round their integers above 2^53.
    request="{\"topic\": \"$1\", \"acknowledge\": \"$receipt\", \"lease_ms\": 10000, \"format\": \"text\"}"
    call "200 ${receipt:+409}" POST "/v1/groups/$2/receive" --json "$request"
    if [ "$status" = 409 ]; then
        echo 'the lease has ended, so the last records will be delivered again' >&2
        receipt=
        continue
    fi
    receipt=$(jq -r .receipt <<<"$body")
    # Process the records here.
    if ! jq -r '.records[].value' <<<"$body"; then
        # The other members then need not wait for the end of the lease.
        call 204 POST "/v1/groups/$2/release" --json "{\"receipt\": \"$receipt\", \"leave\": true}"
        exit 1
    fi
done
