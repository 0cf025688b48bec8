//! `OffsetCommit` (8): stores a group's positions.

use trimaran_coordinator::{CommitOptions, OffsetCommit, OffsetToCommit};
use trimaran_types::TopicPartition;

use crate::kafka::group_coordinator::coordinator_allowing_empty_id;
use crate::kafka::group_sender::Sender;
use crate::kafka::partition_offsets::{self, ByTopic, PartitionErrors, RequestedPartitions};
use crate::kafka::{Context, DecodeError, HandlerResult, Reader, Request, Writer};

/// The versions in which a client can set the retention of its offsets.
const WITH_RETENTION: std::ops::RangeInclusive<i16> = 2..=4;
/// The first version that knows `STALE_MEMBER_EPOCH` and `GROUP_ID_NOT_FOUND` (KIP-848).
const MEMBER_EPOCH_FROM: i16 = 9;

struct CommitRequest {
    sender: Sender,
    options: CommitOptions,
    topics: ByTopic<OffsetToCommit>,
}

fn read_request(body: &mut Reader, version: i16) -> Result<CommitRequest, DecodeError> {
    let sender = Sender::read(body, version >= 7)?;
    let retention_ms = WITH_RETENTION.contains(&version).then(|| body.i64());
    let options = CommitOptions {
        retention_ms: retention_ms.transpose()?.filter(|ms| *ms != -1),
        predates_member_epochs: version < MEMBER_EPOCH_FROM,
    };
    Ok(CommitRequest {
        sender,
        options,
        topics: partition_offsets::read(body, version >= 6)?,
    })
}

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let commit_request = request.read(read_request)?;
    let image = context.ops.image();
    let partitions = RequestedPartitions::new(&commit_request.topics, &image);
    let errors = commit(context, &commit_request, partitions.existing()).await;
    if request.version >= 3 {
        reply.i32(0);
    }
    partitions.write_results(reply, &errors);
    reply.tags();
    Ok(())
}

async fn commit(
    context: &Context,
    request: &CommitRequest,
    offsets: Vec<(TopicPartition, OffsetToCommit)>,
) -> PartitionErrors {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let (group, coordinator_handle) =
        coordinator_allowing_empty_id(context, &request.sender.group)?;
    let (committer, options) = (request.sender.committer(), request.options);
    let commit = OffsetCommit {
        group,
        committer,
        offsets,
    };
    let rejected = coordinator_handle.call(move |shard| shard.commit_offsets(&commit, options));
    rejected.await.map_err(|error| {
        if options.predates_member_epochs {
            error.to_legacy_commit_error()
        } else {
            error.to_admin_error()
        }
    })
}
