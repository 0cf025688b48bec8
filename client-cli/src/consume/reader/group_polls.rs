//! How the [`Reader`] gets its partitions and its records from a group.

use super::{Event, Reader};
use crate::consume::requests::no_progress;
use crate::consume::{StartPosition, group};
use crate::failure::Result;
use crate::group_member::GroupMember;
use crate::partition_reader::ReadRecord;

impl<'a> Reader<'a> {
    /// Commits, adopts the group's assignment, and starts its next poll.
    pub(super) async fn serve_group(&mut self) -> Result {
        let is_waiting = self.has_shared_request || self.outage.is_paused(None);
        let Some(group) = self.group.as_mut().filter(|_| !is_waiting) else {
            return Ok(());
        };
        let prepared = match self.sink.remaining() {
            0 => group.commit().await.map(|()| None),
            _ => group.prepare_poll().await.map(Some),
        };
        let mut member = match prepared {
            Ok(Some(member)) => member,
            Ok(None) => return Ok(()),
            Err(failure) => return self.outage.add(None, group.classify(failure)),
        };
        group.polled_topic = self.topic_id;
        let assigned = group.assigned.clone();
        self.pending
            .retain(|partition, _| assigned.contains(partition));
        self.reading
            .retain(|partition, _| assigned.contains(partition));
        if !self.arguments.follow {
            self.outage.remove_if(|subject| {
                subject.is_some_and(|partition| !assigned.contains(&partition))
            });
        }
        for partition in assigned {
            if !self.reading.contains_key(&partition) && !self.finished.contains_key(&partition) {
                self.pending
                    .insert(partition, StartPosition::Earliest.into());
            }
            self.settle(partition);
        }
        self.has_shared_request = true;
        self.requests.push(Box::pin(async move {
            let result = member.read(group::POLL_WAIT).await;
            Event::GroupPolled(member, result)
        }));
        Ok(())
    }

    /// Returns whether to wait for unread partitions of other members, one of which may be a killed command.
    pub(super) async fn awaits_other_members(&self) -> bool {
        let Some(group) = &self.group else {
            return false;
        };
        self.sink.remaining() > 0
            && self.started_at.elapsed() < group::ASSIGNMENT_TIMEOUT
            && group.others_have_unread_records(self.partition_count).await
    }

    pub(super) async fn apply_group_poll(
        &mut self,
        member: GroupMember<'a>,
        result: Result<Vec<ReadRecord>>,
    ) -> Result {
        self.has_shared_request = false;
        let group = self.group.as_mut().expect("only a member polls");
        let mut records = match result {
            Ok(records) => records,
            Err(failure) => return self.outage.add(None, group.classify(failure)),
        };
        self.outage.remove(None);
        if group.has_printed_any(&records) {
            let topic = self.confirm_topic().await?;
            self.group
                .iter_mut()
                .for_each(|group| group.retain_rejected_in(topic));
        }
        let group = self.group.as_mut().expect("only a member polls");
        let is_idle = records.is_empty();
        group.check_continuity(&member, &records).await?;
        if group.receive(member, &mut records) {
            self.sink.note_possible_transaction();
        }
        self.print(records).await?;
        // A poll does not report the partitions that it cannot read.
        for (&partition, position) in &self.reading {
            match is_idle {
                true => self.outage.add(
                    Some(partition),
                    no_progress(&self.arguments.topic, partition, position.next),
                )?,
                false => self.outage.remove(Some(partition)),
            }
        }
        if !is_idle {
            self.outage.note_progress();
        }
        Ok(())
    }
}
