#!/usr/bin/env bash
# producer.sh TOPIC: stores each line of JSON from the standard input once.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/client.sh"

# curl reads the request from a file, because the length of an argument is limited.
request=$(mktemp)
trap 'rm -f "$request"' EXIT

while IFS= read -r line || [ -n "$line" ]; do
    printf %s "$line" >"$request"
    # All attempts have the same key, so a retry is not stored again.
    key=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
    call 200 POST "/v1/topics/$1/records" -H "Idempotency-Key: $key" -H 'Content-Type: application/x-ndjson' --data-binary "@$request"
done
