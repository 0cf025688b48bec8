#!/usr/bin/env bash
# The request function that the other scripts share.
set -euo pipefail

server=${TRIMARAN_SERVER:-http://localhost:8082}

# call STATUSES METHOD PATH [CURL_ARGUMENT...] repeats a request until it gets a final response, and fails unless that
# has one of STATUSES. It sets $status and $body.
call() {
    local expected=$1 method=$2 url=$server$3 output retriable
    shift 3
    while :; do
        if output=$(curl -sS --max-time 40 -X "$method" "$url" -w '\n%{http_code}' "$@"); then
            body=${output%$'\n'*}
            status=${output##*$'\n'}
            [[ $expected != *$status* ]] || return 0
            echo "$method $url: $status $body" >&2
            # A proxy's error has no `retriable` field.
            retriable=$(jq .retriable <<<"$body" 2>/dev/null) || true
            [[ $retriable = true || ($retriable != false && $status =~ 408|429|5..) ]] || return 1
        fi
        sleep 0.5
    done
}
