//! `trimaran consume --group`: reads as a member of a consumer group and commits the records that
//! it prints.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{ConsumeArguments, Sink, StartPosition};
use crate::connection::Connection;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::group_member::{GroupMember, end_offsets};
use crate::output::write_in_background;

/// The wait of one read. Without `--follow`, an empty read ends the command.
const READ_WAIT: Duration = Duration::from_secs(1);
/// The session timeout of this member, which is much longer than the interval between its reads.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval of the requests that keep this member alive while its output is blocked.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// How long to wait for a partition without `--follow`. A killed instance of this command expires before that.
const ASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(15);
const ASSIGNMENT_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Prints records until the requested count is reached or none are left. With `--follow`, waits for
/// more until interrupted.
pub(super) async fn run(
    connection: &Connection,
    arguments: &ConsumeArguments,
    group: &str,
    sink: &mut Sink<Vec<u8>>,
) -> Result {
    let (topic, isolation) = (&arguments.topic, arguments.isolation.into());
    let reset = match arguments.from {
        StartPosition::Earliest => "earliest",
        StartPosition::Latest => "latest",
        StartPosition::At(_) | StartPosition::BeforeEnd(_) | StartPosition::Since(_) => {
            let message = "a group resumes from its committed offsets: with --group, --from must be \
                 earliest or latest and applies only to partitions without one";
            return Err(Failure::usage(message).try_next(format!(
                "trimaran group seek {group} --topic {topic} --to OFFSET"
            )));
        }
    };
    if !arguments.follow {
        // A subscription would wait for a missing topic.
        arguments.partitions(connection).await?;
    }
    let joining = GroupMember::join(connection, group, topic, reset, isolation, SESSION_TIMEOUT);
    let mut member = joining.await?;
    let mut signals = Signals::install()?;
    let result = tokio::select! {
        result = read(&mut member, group, arguments.follow, sink) => result,
        () = signals.next() => Err(Failure::interrupted("interrupted")),
    };
    // By then the member has expired, even if it could not leave.
    let leave_result = timeout(SESSION_TIMEOUT, member.leave())
        .await
        .unwrap_or(Ok(()));
    result.and(leave_result)
}

async fn read(
    member: &mut GroupMember<'_>,
    group: &str,
    follow: bool,
    sink: &mut Sink<Vec<u8>>,
) -> Result {
    if !follow {
        wait_for_assignment(member, group).await?;
    }
    let mut has_read = false;
    while sink.remaining > 0 {
        let mut records = member.read(READ_WAIT).await?;
        if records.is_empty() {
            if std::mem::take(&mut has_read) {
                // Also commit past trailing offsets that have no visible record, such as
                // transaction markers.
                member.commit_all().await?;
            }
            if follow {
                continue;
            }
            return Ok(());
        }
        sink.decode(&mut records).await?;
        let limit = usize::try_from(sink.remaining).unwrap_or(usize::MAX);
        let written = records.get(..limit.min(records.len())).unwrap_or_default();
        sink.write(written)?;
        print(member, sink.printer.take_output()).await?;
        member.commit(end_offsets(written)).await?;
        has_read = true;
    }
    Ok(())
}

/// Waits until the member has a partition. Before that, an empty read does not mean that no records are left.
async fn wait_for_assignment(member: &GroupMember<'_>, group: &str) -> Result {
    let deadline = Instant::now() + ASSIGNMENT_TIMEOUT;
    while member.partition_count().await? == 0 {
        if Instant::now() >= deadline {
            let message = format!(
                "nothing was read, because other members of group '{group}' have all partitions"
            );
            let next =
                format!("trimaran group members {group}; to wait for a partition, add --follow");
            return Err(Failure::failed(message).try_next(next));
        }
        tokio::time::sleep(ASSIGNMENT_POLL_INTERVAL).await;
    }
    Ok(())
}

/// Writes to standard output, and keeps the member alive for as long as that takes.
async fn print(member: &GroupMember<'_>, output: Vec<u8>) -> Result {
    let mut writing = std::pin::pin!(write_in_background(output));
    loop {
        if let Ok(result) = timeout(KEEP_ALIVE_INTERVAL, &mut writing).await {
            return result;
        }
        // The commit reports it if the member has expired. Until then, the record must be written whole.
        drop(member.partition_count().await);
    }
}
