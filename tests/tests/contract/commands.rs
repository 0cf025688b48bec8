//! Checks that command lines used in users' scripts still parse. The commands are not run.

use std::process::Command;

use trimaran_tests::cluster::find_binary;

/// Every command, flag and short form.
const LINES: &[&str] = &[
    "trimaran --server http://127.0.0.1:1,http://127.0.0.1:2 --output json quorum",
    "trimaran -s 127.0.0.1:1 -o table quorum",
    "trimaran dev --controllers 1 --brokers 2 --data DIR --base-port 20000",
    "trimaran dev --tiered",
    "trimaran dev --allow-origin http://localhost:5173 --allow-origin https://app.example",
    "trimaran dev kill broker-1 --data DIR",
    "trimaran dev stop controller-1 --data DIR",
    "trimaran dev start broker-1 --data DIR",
    "trimaran dev status --data DIR",
    "trimaran dev add-broker --data DIR",
    "trimaran demo --data FILE --dir DIR --once",
    "trimaran quorum status",
    "trimaran quorum transfer --to 2",
    "trimaran quorum add 4@controller-4:9093",
    "trimaran quorum remove 4",
    "trimaran quorum recover DIR --image LOG_DIR --dry-run",
    "trimaran quorum recover DIR --yes",
    "trimaran health --wait 30s --json",
    "trimaran explain partition orders-0",
    "trimaran explain broker 1",
    "trimaran explain quorum",
    "trimaran explain reassignment orders-0",
    "trimaran features describe",
    "trimaran features upgrade --metadata-version 2 --dry-run",
    "trimaran features downgrade --metadata-version 1 --dry-run",
    "trimaran token create --topic orders --read --key 7 --expires-in 1h",
    "trimaran token create --topic-prefix orders. --write",
    "trimaran token list",
    "trimaran token ls",
    "trimaran token revoke 0123456789abcdef0123456789abcdef",
    "trimaran broker list",
    "trimaran broker ls",
    "trimaran broker can-stop 1 2 --controller 3 --wait --timeout 5m",
    "trimaran broker drain 3",
    "trimaran broker drain 3 --cancel",
    "trimaran broker remove 3",
    "trimaran elect orders-0 orders-1 --unclean --dry-run",
    "trimaran reassign orders-0 --to 1,2,4 --dry-run",
    "trimaran reassign list",
    "trimaran reassign cancel orders-0",
    "trimaran rebalance --plan",
    "trimaran rebalance --execute plan.json",
    "trimaran topic create orders --partitions 6 --replication-factor 3 --config a=b --config c=d",
    "trimaran topic create orders -p 6 -r 3 -c a=b",
    "trimaran topic list",
    "trimaran topic ls",
    "trimaran topic describe orders",
    "trimaran topic alter orders --set a=b --set c=d --unset e --partitions 6 --dry-run",
    "trimaran topic alter orders -p 6",
    "trimaran config list --all",
    "trimaran config get log.retention.ms --broker 2",
    "trimaran config set log.retention.ms=1 log.roll.ms=2 --dry-run",
    "trimaran config unset retention.ms --topic orders",
    "trimaran topic delete orders",
    "trimaran topic rm orders",
    "trimaran topic delete-records orders --partition 0 --before 7",
    "trimaran topic trim orders --partition 0 --before 7",
    "trimaran topic trim orders -p 0 --before latest",
    "trimaran produce orders --key-field id --format json --patience-s 5",
    "trimaran produce orders -k id --format text",
    "trimaran produce orders FILE --encoding latin1 -H a=b --null-marker NULL",
    "trimaran produce orders --tombstone --key 42 --timeout-s 5",
    "trimaran consume orders --partition 1 --from earliest --count 5 --follow --format value",
    "trimaran consume orders -p 1 -f latest -n 5 --format json",
    "trimaran consume orders --from 17",
    "trimaran consume orders --from-time -1h",
    "trimaran consume orders --from-time 2026-11-21T10:00:00Z",
    "trimaran consume orders --from-time 1795255200000",
    "trimaran consume orders --group billing --from latest --follow",
    "trimaran consume orders --from -10 --isolation read_committed",
    "trimaran group list",
    "trimaran group describe billing",
    "trimaran group reset-offsets billing --topic orders --partition 0 --to earliest --dry-run",
    "trimaran group reset-offsets billing --topic orders --to-time -1h",
    "trimaran group seek billing -t orders -p 1 --to -10",
    "trimaran group lag billing --topic orders --partition 0 --watch",
    "trimaran group members billing",
    "trimaran group delete billing",
    "trimaran queue list",
    "trimaran queue describe workers",
    "trimaran queue receive workers jobs --max-records 5 --wait 1s --lease 1m --format text",
    "trimaran queue receive workers jobs -n 5 --acknowledge --follow",
    "trimaran queue receive workers jobs --exec COMMAND",
    "trimaran queue acknowledge workers RECEIPT RECEIPT",
    "trimaran queue ack workers RECEIPT",
    "trimaran queue extend workers RECEIPT --lease 1m",
    "trimaran queue release workers RECEIPT --delay 1m",
    "trimaran queue reject workers RECEIPT",
    "trimaran queue dead-letters workers --limit 5",
    "trimaran queue redrive workers --max-records 5",
    "trimaran queue settings workers a=b c=d --reset e",
    "trimaran queue delete workers --yes",
    "trimaran mirror check --source HOST:1 --source-config FILE --topics a,b --exclude-topics c --groups d",
    "trimaran mirror create old --source HOST:1 --acls --quotas --schema-registry URL --keep-deleted-records --throttle 1MiB",
    "trimaran mirror update old --throttle off --acls=false",
    "trimaran mirror list",
    "trimaran mirror status old --partitions",
    "trimaran mirror pause old",
    "trimaran mirror resume old --topics a --accept-loss",
    "trimaran mirror verify old --topics a",
    "trimaran mirror promote old --topics a --fence-source --quiet-period 1s --wait 5m --yes",
    "trimaran mirror failover old --topics a --yes",
    "trimaran mirror reverse old --source HOST:1 --source-config FILE --source-url URL --topics a --yes",
    "trimaran mirror reverse old --source HOST:1 --source-profile standby",
    "trimaran mirror delete old --yes",
    "trimaran backup status --topic orders --cluster CLUSTER --partitions",
    "trimaran backup verify --topic orders",
    "trimaran restore --from URL --topic orders -t payments --cluster CLUSTER --force --yes",
    "trimaran metadata log --from 3 --limit 7 --follow",
    "trimaran metadata log --last 10 -n 7 -f",
    "trimaran metadata get",
    "trimaran metadata get topics/orders",
    "trimaran metadata get topics --at 17",
    "trimaran metadata ls topics --file FILE",
    "trimaran metadata tree --depth 2",
    "trimaran metadata diff 17 now topics",
    "trimaran metadata at 17 topics/orders",
    "trimaran metadata save FILE",
    "trimaran log dump DIR --records --indexes --from 7 --limit 3",
    "trimaran log dump DIR -n 3",
    "trimaran log verify DIR",
    "trimaran-broker --config FILE --set a=b --set c=d --check-config",
    "trimaran-controller recover DIR --image LOG_DIR --dry-run --json",
    "trimaran-controller --config FILE --set a=b --set c=d --check-config --log-json",
];

#[test]
fn released_command_lines_still_parse() {
    let errors: Vec<String> = LINES.iter().filter_map(|line| parse_error(line)).collect();
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// Returns the error if `line` does not parse. The appended `--help` prevents the command from
/// running.
fn parse_error(line: &str) -> Option<String> {
    let mut words = line.split(' ');
    let program = find_binary(words.next()?).expect("the binaries should be built");
    let output = Command::new(program)
        .args(words)
        .arg("--help")
        .output()
        .expect("the binary should start");
    let stderr = String::from_utf8_lossy(&output.stderr);
    let reason = stderr.lines().next().unwrap_or("no error output");
    (!output.status.success()).then(|| format!("`{line}` is rejected: {reason}"))
}
