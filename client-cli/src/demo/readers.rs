//! The demo's consumer group of two members. One stops polling, and the other takes over its
//! partitions.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use trimaran_api::replica::Isolation;
use trimaran_types::{Offset, PartitionIndex, TopicName};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::group_member::{GroupMember, end_offsets};
use crate::partition_reader::offsets;

/// The group id.
pub(super) const GROUP: &str = "arrivals";

/// How long one read waits.
const READ_WAIT: Duration = Duration::from_millis(200);
/// The session timeout of the member that fails.
const SESSION: Duration = Duration::from_secs(2);
/// The session timeout of the surviving member, long enough to tolerate delays caused by the demo.
const LONG_SESSION: Duration = Duration::from_secs(30);
/// How long the surviving member may take to read the remaining records.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Two consumer group members and the offsets that they have read.
pub(super) struct Readers<'a> {
    connection: &'a Connection,
    topic: &'a TopicName,
    survivor: GroupMember<'a>,
    dying: GroupMember<'a>,
    read: RefCell<BTreeSet<(PartitionIndex, Offset)>>,
}

/// Measurements of the group's failover.
#[derive(Debug, Clone, Copy)]
pub(super) struct GroupStats {
    /// The number of records in the topic after the member failed.
    pub(super) records: usize,
    /// The number of records that no member received.
    pub(super) missed: usize,
    /// The time from the failed member's last read until the survivor had its partitions.
    pub(super) taken_over_after: Duration,
}

impl<'a> Readers<'a> {
    /// Joins the group with both members.
    pub(super) async fn join(connection: &'a Connection, topic: &'a TopicName) -> Result<Self> {
        let isolation = Isolation::ReadUncommitted;
        let join =
            |session| GroupMember::join(connection, GROUP, topic, "earliest", isolation, session);
        Ok(Self {
            connection,
            topic,
            survivor: join(LONG_SESSION).await?,
            dying: join(SESSION).await?,
            read: RefCell::default(),
        })
    }

    /// Reads with both members until `is_over` is set. Then one stops polling and the other reads
    /// the remaining records.
    pub(super) async fn follow(
        mut self,
        partitions: usize,
        is_over: &Cell<bool>,
    ) -> Result<GroupStats> {
        let died_at = Cell::new(Instant::now());
        let read = &self.read;
        let dying = async {
            while !is_over.get() {
                died_at.set(Instant::now());
                // On a slow machine the session may already have expired, which counts as the
                // member's failure.
                if read_once(&mut self.dying, read).await.is_err() {
                    return;
                }
            }
        };
        let staying = async {
            while !is_over.get() {
                read_once(&mut self.survivor, read).await?;
            }
            Ok::<_, Failure>(())
        };
        let ((), stayed) = tokio::join!(dying, staying);
        stayed?;
        let (connection, topic) = (self.connection, self.topic);
        let expected = all_offsets(connection, topic, partitions).await?;
        let mut taken_over_after = None;
        loop {
            read_once(&mut self.survivor, read).await?;
            if taken_over_after.is_none() && self.survivor.partitions().await?.len() == partitions {
                taken_over_after = Some(died_at.get().elapsed());
            }
            let missed = expected.difference(&read.borrow()).count();
            let is_late = died_at.get().elapsed() > TIMEOUT;
            if let Some(taken_over_after) = taken_over_after.filter(|_| missed == 0 || is_late) {
                self.survivor.leave().await?;
                return Ok(GroupStats {
                    records: expected.len(),
                    missed,
                    taken_over_after,
                });
            }
            if is_late {
                let message = "the failed member's partitions were not reassigned";
                return Err(Failure::failed(message).try_next("check the broker logs"));
            }
        }
    }
}

/// Returns the partition and offset of every record in the topic.
async fn all_offsets(
    connection: &Connection,
    topic: &TopicName,
    partitions: usize,
) -> Result<BTreeSet<(PartitionIndex, Offset)>> {
    let mut all = BTreeSet::new();
    for partition in (0..).map(PartitionIndex).take(partitions) {
        let bounds = offsets(connection, topic, partition, Isolation::ReadUncommitted).await?;
        let end = bounds.end_offset;
        all.extend((0..end.0).map(|offset| (partition, Offset(offset))));
    }
    Ok(all)
}

async fn read_once(
    member: &mut GroupMember<'_>,
    read: &RefCell<BTreeSet<(PartitionIndex, Offset)>>,
) -> Result {
    let records = member.read(READ_WAIT).await?;
    let seen = records
        .iter()
        .map(|record| (record.partition, record.offset));
    read.borrow_mut().extend(seen);
    if !records.is_empty() {
        // The commit fails if a partition has just been reassigned; its new owner then reads the
        // records again.
        let _ = member.commit(end_offsets(&records)).await;
    }
    Ok(())
}
