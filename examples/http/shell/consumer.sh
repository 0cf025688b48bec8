#!/usr/bin/env bash
# consumer.sh TOPIC GROUP: prints this member's share of the records, and commits them afterwards.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/client.sh"

name=$HOSTNAME-$$
consumer=/consumers/$2/instances/$name
# Values arrive as text, because jq would round their integers above 2^53.
settings=$(jq -n --arg name "$name" \
    '{$name, format: "text", "key.format": "binary", "auto.offset.reset": "earliest", "auto.commit.enable": false}')
# This also runs on SIGTERM and Ctrl-C. A consumer that cannot leave its group in time expires later.
trap 'curl -sS --max-time 5 --retry 2 --retry-all-errors --retry-max-time 3 -X DELETE "$server$consumer" >/dev/null' EXIT

while :; do
    # 409: an earlier attempt has created the consumer.
    call '200 409' POST "/consumers/$2" --json "$settings"
    call 204 POST "$consumer/subscription" --json "{\"topics\": [\"$1\"]}"
    token=start
    while :; do
        call '200 404' GET "$consumer/records?timeout=10000&token=$token"
        [ "$status" = 200 ] || break # The consumer has expired.
        token=$response_token
        [ "$body" != '[]' ] || continue
        jq -r '.[].value' <<<"$body" # Process the records here.
        # 404, 409: some of the records will be delivered again.
        call '200 404 409' POST "$consumer/offsets?token=$token"
    done
done
