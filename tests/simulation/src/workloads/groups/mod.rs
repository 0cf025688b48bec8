//! Consumer groups that read the input topic and commit their offsets.
//!
//! Members leave or crash from time to time, so that partitions move even without faults.

pub(super) mod classic;
pub(super) mod consumer;
pub(super) mod http;
pub(super) mod leased;

use std::collections::BTreeMap;

use rand::RngExt as _;

use super::client::{CallResult, Client, Committer, Partition, Position};
use super::topics::INPUT_TOPIC;

/// The longest pause between two polls. It is well below the shortest session timeout.
const PAUSE_MS: u64 = 2_500;

/// The average number of polls after which a member leaves or crashes.
const POLLS_PER_MEMBER: u32 = 60;

/// The partitions that a member of a Kafka protocol group owns, by index. A partition has no
/// position until the member has fetched its committed offset.
#[derive(Debug, Default)]
struct Assignment(BTreeMap<i32, Option<Position>>);

impl Assignment {
    /// Changes the partitions, and keeps the positions of those that the member already owns.
    fn replace(&mut self, partitions: impl IntoIterator<Item = i32>) {
        let mut previous = std::mem::take(&mut self.0);
        for index in partitions {
            self.0.insert(index, previous.remove(&index).flatten());
        }
    }

    /// Reads from one of the partitions, and commits the records that it returned.
    async fn poll(&mut self, client: &mut Client, member: Committer<'_>) -> CallResult<()> {
        let choice = client.rng.random_range(0..self.0.len().max(1));
        let Some((index, slot)) = self.0.iter_mut().nth(choice) else {
            return Ok(());
        };
        let partition = Partition::new(INPUT_TOPIC, index.cast_unsigned());
        let position = match slot.take() {
            Some(position) => position,
            None => {
                let committed = client.fetch_offset(member.group, &partition, false).await?;
                Position {
                    group: Some(member.group),
                    ..client.position(partition.clone(), committed)
                }
            }
        };
        let position = slot.insert(position);
        if !client.read(position).await?.is_empty() {
            client
                .commit_offset(member, &partition, position.next)
                .await?;
            client.report_success();
        }
        if client.one_in(8) {
            client.fetch_offset(member.group, &partition, false).await?;
        }
        Ok(())
    }
}
