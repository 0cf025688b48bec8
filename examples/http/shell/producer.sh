#!/usr/bin/env bash
# producer.sh TOPIC: stores each line of JSON from the standard input once.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/client.sh"

# curl reads the request from a file, because the length of an argument is limited.
request=$(mktemp)
trap 'rm -f "$request"' EXIT

# Each line is sent as text, because jq would round its integers above 2^53.
jq -cR --unbuffered '{records: [{value: .}]}' | while read -r records; do
    printf %s "$records" >"$request"
    # All attempts have the same key, so a retry is not stored again.
    key=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
    headers=(-H "Idempotency-Key: $key" -H 'Content-Type: application/vnd.kafka.text.v2+json')
    while :; do
        call 200 POST "/topics/$1" "${headers[@]}" --data-binary "@$request"
        # With status 200, a record can still fail. Only error code 50003 is retriable.
        case $(jq '.offsets[0].error_code' <<<"$body") in
        null) break ;;
        50003) sleep 1 ;;
        *) echo "$body" >&2 && exit 1 ;;
        esac
    done
done
