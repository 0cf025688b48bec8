//! Explores every interleaving of one client's requests with a few faults, and checks P-COMMIT in each state.

use std::collections::HashSet;

use trimaran_types::{PartitionIndex, Timestamp, TopicId};

use super::*;

const RECORDS: i64 = 3;

pub(super) fn partition() -> TopicIdPartition {
    TopicIdPartition {
        topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
        partition: PartitionIndex(0),
    }
}

/// The next step of a request, or of one of its copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Stage {
    Start(ReadKind),
    Deliver(ReadAttempt, Offset, Option<Offset>),
    Write(ReadAttempt, OffsetRange, DeliveryId),
    Judge(DeliveryId, DeliveryVerdict),
    Commit(Option<DeliveryId>),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    progress: ConsumerProgress,
    stored: Checkpoint,
    is_manual: bool,
    committed: Offset,
    /// Each message has the number of the client's request that caused it.
    messages: Vec<(u8, Stage)>,
    next_poll: ReadKind,
    /// The client has every record before this offset.
    seen: Offset,
    /// What the client expects its next commit to cover.
    uncommitted: Offset,
    awaited: Option<u8>,
    requests_left: u8,
    faults_left: u8,
    has_failed: bool,
    attempts: u64,
}

impl World {
    fn assign(&mut self) {
        let committed = self.committed;
        self.progress
            .assign(&[partition()].into(), |_| Some((committed, Timestamp(0))));
    }

    fn after(&self, step: impl FnOnce(&mut Self)) -> Self {
        let mut next = self.clone();
        step(&mut next);
        if next.progress.checkpoint_due() == CheckpointDue::Now {
            next.stored = next
                .progress
                .take_checkpoint(CheckpointScope::UncommittedPositions);
        }
        let automatic = next.progress.uncommitted_processed();
        assert!(
            automatic
                .values()
                .chain([&next.committed])
                .all(|it| *it <= next.seen),
            "unseen records are committed: {self:?} -> {next:?}"
        );
        next
    }

    fn successors(&self) -> Vec<Self> {
        let mut all = vec![self.after(|it| {
            it.stored = it
                .progress
                .take_checkpoint(CheckpointScope::UncommittedPositions)
        })];
        if self.awaited.is_none() && self.requests_left > 0 {
            // A number does not protect a commit that follows a repeated poll.
            let commit = match self.next_poll {
                ReadKind::Token(token) => Some(Stage::Commit(Some(token))),
                ReadKind::Numbered(_) if self.has_failed => None,
                _ => Some(Stage::Commit(None)),
            };
            all.extend(
                commit
                    .into_iter()
                    .chain([Stage::Start(self.next_poll)])
                    .map(|stage| {
                        self.after(|it| {
                            it.requests_left -= 1;
                            it.awaited = Some(it.requests_left);
                            it.messages.push((it.requests_left, stage));
                        })
                    }),
            );
        }
        for (index, (_, stage)) in self.messages.iter().enumerate() {
            let most = if matches!(stage, Stage::Deliver(..)) {
                2
            } else {
                0
            };
            all.extend((0..=most).map(|count| self.after(|it| it.advance(index, count))));
        }
        if self.faults_left > 0 {
            all.extend(
                self.after(|it| (it.faults_left, it.has_failed) = (it.faults_left - 1, true))
                    .faults(),
            );
        }
        all
    }

    /// A message that is never advanced counts as dropped. The client's timeout makes that visible.
    fn faults(&self) -> Vec<Self> {
        let mut all = vec![
            self.after(|it| it.awaited = None),
            self.after(|it| {
                it.progress.revoke(partition());
                it.assign();
            }),
        ];
        // A new coordinator does not know which numbers were used, so it cannot recognise their copies.
        if !matches!(self.next_poll, ReadKind::Numbered(_)) || self.messages.is_empty() {
            all.push(self.after(|it| {
                it.progress =
                    ConsumerProgress::restore(it.is_manual, it.stored.clone(), Timestamp(1));
                it.assign();
            }));
        }
        all.extend(
            self.progress
                .pending_verdict()
                .map(|id| self.after(|it| it.progress.judge(id, DeliveryVerdict::Overdue))),
        );
        let requests = self
            .messages
            .iter()
            .filter(|it| matches!(it.1, Stage::Start(_) | Stage::Commit(Some(_))));
        all.extend(requests.map(|message| self.after(|it| it.messages.push(*message))));
        all
    }

    fn advance(&mut self, index: usize, count: i64) {
        let (request, stage) = self.messages[index];
        let is_awaited = self.awaited == Some(request);
        let next = match stage {
            Stage::Start(kind) => {
                let attempt = ReadAttempt {
                    id: DeliveryId(self.attempts + 1),
                    kind,
                };
                let result = self.progress.start(attempt);
                if result == Err(ReadError::VerdictPending) {
                    return;
                }
                self.attempts += 1;
                let (_, start, end) = self.progress.read_bounds().next().unwrap();
                result
                    .ok()
                    .map(|()| Stage::Deliver(attempt, start.unwrap(), end))
            }
            Stage::Deliver(attempt, start, end) => {
                let range =
                    OffsetRange::new(start, start.plus(count).min(end.unwrap_or(Offset(RECORDS))));
                let ranges = (range.count() > 0)
                    .then_some((partition(), range))
                    .into_iter()
                    .collect();
                let token = self
                    .progress
                    .deliver(attempt, attempt.id, ranges)
                    .ok()
                    .flatten();
                assert!(token.is_some() || self.has_failed, "{self:?}");
                token.map(|token| Stage::Write(attempt, range, token))
            }
            Stage::Write(attempt, range, token) => {
                if is_awaited {
                    self.receive(range, token);
                }
                // A proxy may swallow a response, but a plain poll needs its connection to close then.
                let verdict = if is_awaited || attempt.kind != ReadKind::Plain {
                    DeliveryVerdict::Written
                } else {
                    DeliveryVerdict::Lost
                };
                (token == attempt.id && attempt.kind.needs_verdict())
                    .then_some(Stage::Judge(token, verdict))
            }
            Stage::Judge(id, verdict) => {
                self.progress.judge(id, verdict);
                None
            }
            Stage::Commit(None) if self.progress.pending_verdict().is_some() => return,
            // A delayed commit without a token covers whatever was written in the meantime.
            Stage::Commit(None) if !is_awaited => None,
            Stage::Commit(token) => {
                self.commit(token, is_awaited);
                None
            }
        };
        self.messages
            .splice(index..=index, next.map(|it| (request, it)));
        if is_awaited && next.is_none() && !matches!(stage, Stage::Judge(..)) {
            self.awaited = None;
        }
    }

    fn receive(&mut self, range: OffsetRange, token: DeliveryId) {
        if range.count() > 0 {
            assert!(range.first <= self.seen, "records were skipped: {self:?}");
            assert!(
                range.first == self.seen || self.has_failed,
                "duplicates without a fault: {self:?}"
            );
            self.seen = self.seen.max(range.end);
        }
        if range.count() > 0 || !self.is_manual {
            self.uncommitted = range.end;
        }
        self.awaited = None;
        self.next_poll = match self.next_poll {
            ReadKind::Token(_) => ReadKind::Token(token),
            ReadKind::Numbered(number) => ReadKind::Numbered(number + 1),
            kind => kind,
        };
    }

    fn commit(&mut self, token: Option<DeliveryId>, is_awaited: bool) {
        let has_succeeded = self.progress.begin_commit(token).is_ok_and(|offsets| {
            let offset = offsets[&partition()];
            self.committed = offset;
            self.progress.record_commit(partition(), offset);
            self.progress
                .finish_commit(token.map(|it| it.0), |_, end| end <= offset)
                .is_none()
        });
        assert!(
            has_succeeded || self.has_failed,
            "a commit failed without a fault: {self:?}"
        );
        // With automatic commits, a poll after a failover rewinds without a report.
        let must_cover = is_awaited && has_succeeded && (self.is_manual || !self.has_failed);
        assert!(
            !must_cover || self.committed >= self.uncommitted,
            "a commit hides records: {self:?}"
        );
        if is_awaited || !has_succeeded {
            self.uncommitted = Offset::ZERO;
        }
    }
}

fn explore(first_poll: ReadKind) {
    let is_long = std::env::var_os("TRIMARAN_LONG").is_some_and(|it| it != "0" && !it.is_empty());
    for is_manual in [true, false] {
        let mut world = World {
            progress: ConsumerProgress::new(is_manual),
            stored: Checkpoint::default(),
            is_manual,
            committed: Offset::ZERO,
            messages: Vec::new(),
            next_poll: first_poll,
            seen: Offset::ZERO,
            uncommitted: Offset::ZERO,
            awaited: None,
            requests_left: if is_long { 4 } else { 3 },
            faults_left: if is_long || (is_manual && !first_poll.needs_verdict()) {
                2
            } else {
                1
            },
            has_failed: false,
            attempts: 0,
        };
        world.assign();
        world.stored = world
            .progress
            .take_checkpoint(CheckpointScope::UncommittedPositions);
        let (mut visited, mut open, mut furthest) = (HashSet::new(), vec![world], Offset::ZERO);
        let hasher = std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::new();
        while let Some(world) = open.pop() {
            furthest = furthest.max(world.committed);
            open.extend(
                world
                    .successors()
                    .into_iter()
                    .filter(|it| visited.insert(std::hash::BuildHasher::hash_one(&hasher, it))),
            );
        }
        eprintln!(
            "{first_poll:?}, manual {is_manual}: {} states",
            visited.len()
        );
        assert_eq!(furthest, Offset(RECORDS));
    }
}

#[test]
fn tokens_lose_nothing_whatever_is_dropped_delayed_or_repeated() {
    explore(ReadKind::Token(DeliveryId::START));
}

#[test]
fn plain_polls_lose_nothing_that_no_broker_has_written() {
    explore(ReadKind::Plain);
}

#[test]
fn numbered_polls_survive_lost_responses_and_delayed_copies() {
    explore(ReadKind::Numbered(2));
}
