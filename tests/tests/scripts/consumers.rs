//! `kafka-console-consumer` and `kafka-consumer-groups`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::mpsc;
use trimaran_tests::cluster::{ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::{Call, assert_fails, output};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Writes the numbers as keys and values.
async fn produce(topic: &str, numbers: Range<u32>) -> Result<()> {
    let lines: String = numbers
        .flat_map(|it| [format!("{it}\t"), format!("{it}\n")])
        .collect();
    let line = format!("kafka-console-producer {topic} --sync --property parse.key=true");
    Call::new(&line)?.run(&lines, 0).await.map(drop)
}

/// Returns the rows of a table without its title, each with single spaces.
fn rows(table: &str) -> Vec<String> {
    let lines = table.lines().filter(|line| !line.is_empty()).skip(1);
    let words = lines.map(|line| line.split_whitespace().collect::<Vec<_>>());
    words.map(|words| words.join(" ")).collect()
}

/// Expects the committed offset 5 in a partition with 10 records.
async fn check_dry_runs(reset: &str) -> Result<()> {
    for (destination, offset) in [
        ("--to-earliest", 0),
        ("--to-latest", 10),
        ("--to-current", 5),
        ("--to-offset 99", 10),
        ("--shift-by -2", 3),
        ("--by-duration PT1H", 0),
        ("--to-datetime 2999-01-01T00:00:00.000", 10),
    ] {
        let table = output(&format!("{reset} {destination} --dry-run")).await?;
        assert_eq!(
            rows(&table),
            [format!("g events 0 {offset}")],
            "{destination}"
        );
    }
    Ok(())
}

#[test]
fn group_commits_only_printed_records_and_its_offsets_can_be_moved() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let servers = format!("--bootstrap-server {}", cluster.bootstrap_servers());
        let topic = format!("{servers} --topic events");
        produce(&topic, 0..10).await?;
        let consume = format!("kafka-console-consumer {topic} --group g --from-beginning");
        let (text, log) = Call::new(&format!("{consume} --max-messages 3"))?
            .run("", 0)
            .await?;
        assert_eq!(
            (&*text, &*log),
            ("0\n1\n2\n", "Processed a total of 3 messages\n")
        );
        assert_eq!(
            output(&format!("{consume} --max-messages 2")).await?,
            "3\n4\n"
        );

        let groups = format!("kafka-consumer-groups {servers}");
        assert_eq!(output(&format!("{groups} --list")).await?, "g\n");
        let listed = output(&format!("{groups} --list --state empty --type")).await?;
        assert_eq!(rows(&listed), ["g Classic Empty"]);
        let describe = format!("{groups} --describe --group g");
        assert_eq!(
            output(&describe).await?,
            "\nGROUP           TOPIC           PARTITION  CURRENT-OFFSET  LOG-END-OFFSET  LAG             \
             CONSUMER-ID     HOST            CLIENT-ID\n\
             g               events          0          5               10              5               \
             -               -               -\n"
        );

        let reset = format!("{groups} --reset-offsets --group g --topic events");
        check_dry_runs(&reset).await?;
        let plan = output(&format!("{reset} --to-offset 8 --export")).await?;
        assert_eq!(plan, "events,0,8\n\n");
        let file = cluster.path().join("plan.csv");
        std::fs::write(&file, plan)?;
        output(&format!("{reset} --from-file {} --execute", file.display())).await?;
        assert_eq!(
            output(&format!("{consume} --max-messages 2")).await?,
            "8\n9\n"
        );
        assert_eq!(output(&format!("{consume} --timeout-ms 500")).await?, "");
        assert_fails(&format!("{reset} --execute"), "exactly one action").await?;

        let one =
            format!("kafka-console-consumer {topic} --partition 0 --offset 7 --max-messages 1");
        let columns = "--property print.key=true --property print.offset=true";
        assert_eq!(
            output(&format!("{one} {columns}")).await?,
            "Offset:7\t7\t7\n"
        );
        let pattern = format!("kafka-console-consumer {servers} --include ev.* --from-beginning");
        assert_eq!(output(&format!("{pattern} --max-messages 1")).await?, "0\n");

        let deleted = output(&format!(
            "{groups} --delete-offsets --group g --topic events"
        ))
        .await?;
        assert_eq!(rows(&deleted)[1..], ["events 0 Successful"]);
        assert_eq!(output(&describe).await?, "");
        assert!(
            output(&format!("{groups} --delete --group g"))
                .await?
                .contains("was successful")
        );
        assert!(output(&describe).await?.contains("Group g not found"));
        Ok(())
    });
}

#[test]
fn two_members_share_the_partitions_and_survive_a_failed_broker() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let servers = format!("--bootstrap-server {}", cluster.bootstrap_servers());
        let topic = format!("{servers} --topic events");
        output(&format!(
            "kafka-topics {topic} --create --partitions 6 --replication-factor 3"
        ))
        .await?;
        let (sender, mut lines) = mpsc::unbounded_channel();
        let mut members = Vec::new();
        for _ in 0..2 {
            let line = format!("kafka-console-consumer {topic} --group g --from-beginning");
            let mut member = Call::new(&line)?.0.spawn()?;
            let mut reader = BufReader::new(member.stdout.take().context("no output")?).lines();
            let sender = sender.clone();
            tokio::spawn(async move {
                while let Ok(Some(line)) = reader.next_line().await {
                    drop(sender.send(line));
                }
            });
            members.push(member);
        }
        let groups = format!("kafka-consumer-groups {servers} --group g");
        until("both members to have partitions", TIMEOUT, async || {
            let table = output(&format!("{groups} --describe --members")).await?;
            let halves = rows(&table)
                .into_iter()
                .filter(|it| it.ends_with(" console-consumer 3"));
            Ok((halves.count() == 2).then_some(()))
        })
        .await?;
        let reset = format!("{groups} --reset-offsets --all-topics --to-latest --execute");
        let refusal = output(&reset).await?;
        assert!(refusal.contains("only be reset if the group 'g' is inactive"));

        produce(&topic, 0..100).await?;
        cluster.kill(NodeName::Broker(2))?;
        produce(&topic, 100..200).await?;
        let mut printed = BTreeSet::new();
        while printed.len() < 200 {
            let line = tokio::time::timeout(TIMEOUT, lines.recv()).await?;
            let number: u32 = line.context("a member has ended")?.parse()?;
            ensure!(printed.insert(number), "{number} was printed twice");
        }
        until("the commits", TIMEOUT, async || {
            let table = rows(&output(&format!("{groups} --describe")).await?);
            let lags: Vec<_> = table.iter().filter_map(|it| it.split(' ').nth(5)).collect();
            Ok((lags == ["0"; 6]).then_some(()))
        })
        .await?;
        for mut member in members {
            let id = member.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            kill_process(id.context("a member has ended")?, Signal::INT)?;
            assert!(member.wait().await?.success());
        }
        let state = output(&format!("{groups} --describe --state")).await?;
        assert!(rows(&state)[0].ends_with(" - Empty 0"), "{state}");
        Ok(())
    });
}
