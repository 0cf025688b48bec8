#!/usr/bin/env bash
# worker.sh TOPIC QUEUE: prints records of a queue, and acknowledges each afterwards.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/client.sh"

work() { jq -r .value; }

while :; do
    # The record of a lost response returns when its lease ends. As text, its large integers stay exact.
    call 200 POST "/v1/queues/$2/receive" --json "{\"topic\": \"$1\", \"format\": \"text\"}"
    record=$(jq -ce '.records[0]' <<<"$body") || continue
    if result=$(work <<<"$record"); then outcome=acknowledge; else outcome=release; fi
    # An output error stops the worker, because it would repeat for every record.
    [ "$outcome" = release ] || printf '%s\n' "$result"
    # 409: the lease has ended, so another worker may get the record.
    call '200 409' POST "/v1/queues/$2/$outcome" --json "$(jq '{receipts: [.receipt]}' <<<"$record")"
done
