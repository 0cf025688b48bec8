#!/usr/bin/env bash
# producer.sh TOPIC: stores each line of JSON from the standard input once.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/client.sh"

jq -c --unbuffered '{records: [{value: .}]}' | while read -r records; do
    # All attempts have the same key, so a retry is not stored again.
    key=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
    headers=(-H "Idempotency-Key: $key" -H 'Content-Type: application/vnd.kafka.json.v2+json')
    while :; do
        call 200 POST "/topics/$1" "${headers[@]}" -d "$records"
        # With status 200, the error of a single record means that its outcome is unknown.
        [ "$(jq '.offsets[0].error' <<<"$body")" != null ] || break
        sleep 1
    done
done
