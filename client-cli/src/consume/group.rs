//! `trimaran consume --group`: reads as a member of a consumer group and commits the records that
//! it prints.

use std::time::Duration;

use super::{ConsumeArguments, Sink, StartPosition};
use crate::connection::Connection;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::group_member::{GroupMember, end_offsets};

/// The wait of one read. Without `--follow`, an empty read ends the command.
const READ_WAIT: Duration = Duration::from_secs(1);
/// The session timeout of this member, which is much longer than the interval between its reads.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);

/// Prints records until the requested count is reached or none are left. With `--follow`, waits for
/// more until interrupted.
pub(super) async fn run(
    connection: &Connection,
    arguments: &ConsumeArguments,
    group: &str,
    sink: &mut Sink,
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
    let joining = GroupMember::join(connection, group, topic, reset, isolation, SESSION_TIMEOUT);
    let mut member = joining.await?;
    let mut signals = Signals::install()?;
    // By then the member has expired, even if it could not leave.
    Signals::exit_after(SESSION_TIMEOUT)?;
    let result = tokio::select! {
        result = read(&mut member, arguments.follow, sink) => result,
        () = signals.next() => Err(Failure::interrupted("interrupted")),
    };
    let leave_result = member.leave().await;
    result.and(leave_result)
}

async fn read(member: &mut GroupMember<'_>, follow: bool, sink: &mut Sink) -> Result {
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
        member.commit(end_offsets(written)).await?;
        has_read = true;
    }
    Ok(())
}
