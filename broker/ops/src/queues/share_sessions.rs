//! [`ShareSessions`]: the share sessions of the Kafka workers that fetch from this broker.
//!
//! A session numbers a member's requests, remembers its partitions, and names the holder of its
//! leases. It belongs to the connection that opened it. Other connections may continue it, because
//! some clients fetch and acknowledge on different ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use trimaran_api::limits::Limit;
use trimaran_coordinator::{GroupId, Holder};
use trimaran_types::{KafkaError, TopicId};

use crate::{OpError, OpResult};

/// The epoch of a request that opens a session.
pub(super) const OPEN_EPOCH: i32 = 0;
/// The epoch of a request that closes a session.
pub(super) const CLOSE_EPOCH: i32 = -1;

/// The most partitions in one session or request.
pub(super) const SESSION_PARTITIONS_MAX: usize = 10_000;
/// The most partitions in all sessions together. They take about 40 MB.
const TOTAL_PARTITIONS_MAX: usize = 1_000_000;

/// A topic id and a partition index, as given in a request. The partition need not exist.
pub type PartitionKey = (TopicId, i32);

/// The group and the member id of a session.
pub(super) type SessionKey = (GroupId, String);

/// The identity of a client's connection. Each session that it has opened holds a reference to it.
#[derive(Debug, Default)]
pub struct ShareConnection(Arc<()>);

impl ShareConnection {
    pub(super) fn has_sessions(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// A session as it applies to one request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SessionSnapshot {
    pub(super) holder: Holder,
    /// The partitions to fetch, sorted. A session that has just closed has none.
    pub(super) partitions: Vec<PartitionKey>,
}

#[derive(Debug)]
struct Session {
    holder: Holder,
    next_epoch: i32,
    partitions: BTreeSet<PartitionKey>,
    connection: Arc<()>,
}

impl Session {
    fn snapshot(&self) -> SessionSnapshot {
        SessionSnapshot {
            holder: self.holder,
            partitions: self.partitions.iter().copied().collect(),
        }
    }
}

/// The share sessions of this broker.
#[derive(Debug)]
pub struct ShareSessions {
    sessions_max: usize,
    by_key: BTreeMap<SessionKey, Session>,
    /// The number of partitions in all sessions.
    partition_count: usize,
}

impl ShareSessions {
    pub(crate) const fn new(sessions_max: usize) -> Self {
        Self {
            sessions_max,
            by_key: BTreeMap::new(),
            partition_count: 0,
        }
    }

    /// Opens a session. If it replaces one of the same member, it takes over that session's leases.
    pub(super) fn open(
        &mut self,
        key: &SessionKey,
        connection: &ShareConnection,
        partitions: BTreeSet<PartitionKey>,
    ) -> OpResult<SessionSnapshot> {
        let previous = self.by_key.get(key);
        if previous.is_none() && self.by_key.len() >= self.sessions_max {
            let message = format!(
                "this broker has {} share sessions, the limit in group.share.max.share.sessions",
                self.sessions_max
            );
            Limit::ShareSessions.report(&message);
            return Err(OpError::new(KafkaError::ShareSessionLimitReached, message));
        }
        let others = self.partition_count - previous.map_or(0, |it| it.partitions.len());
        check_partition_limits(partitions.len(), others)?;
        let session = Session {
            holder: previous.map_or_else(|| Holder(rand::random()), |it| it.holder),
            next_epoch: OPEN_EPOCH + 1,
            partitions,
            connection: Arc::clone(&connection.0),
        };
        let snapshot = session.snapshot();
        self.partition_count = others + session.partitions.len();
        self.by_key.insert(key.clone(), session);
        Ok(snapshot)
    }

    /// Continues a session, or removes it if `epoch` is [`CLOSE_EPOCH`]. An error changes nothing.
    pub(super) fn advance(
        &mut self,
        key: &SessionKey,
        epoch: i32,
        added: &BTreeSet<PartitionKey>,
        forgotten: &[PartitionKey],
    ) -> OpResult<SessionSnapshot> {
        let Some(session) = self.by_key.get_mut(key) else {
            let message = "the member has no share session on this broker";
            return Err(OpError::new(KafkaError::ShareSessionNotFound, message));
        };
        let others = self.partition_count - session.partitions.len();
        if epoch == CLOSE_EPOCH {
            let (holder, partitions) = (session.holder, Vec::new());
            self.by_key.remove(key);
            self.partition_count = others;
            return Ok(SessionSnapshot { holder, partitions });
        }
        if epoch != session.next_epoch {
            let expected = session.next_epoch;
            let message = format!("the share session expects epoch {expected}, not {epoch}");
            return Err(OpError::new(KafkaError::InvalidShareSessionEpoch, message));
        }
        let new_count = added.difference(&session.partitions).count();
        check_partition_limits(session.partitions.len() + new_count, others)?;
        session.partitions.extend(added);
        for partition in forgotten {
            session.partitions.remove(partition);
        }
        session.next_epoch = epoch.checked_add(1).unwrap_or(OPEN_EPOCH + 1);
        self.partition_count = others + session.partitions.len();
        Ok(session.snapshot())
    }

    /// Returns whether the member can still acknowledge the leases of `holder`.
    pub(super) fn is_open(&self, key: &SessionKey, holder: Holder) -> bool {
        self.by_key.get(key).is_some_and(|it| it.holder == holder)
    }

    /// Removes the sessions of a closed connection, and returns their groups and holders.
    pub(super) fn remove_all_of(&mut self, connection: &ShareConnection) -> Vec<(GroupId, Holder)> {
        let mut removed = Vec::new();
        self.by_key.retain(|(group, _), session| {
            let is_removed = Arc::ptr_eq(&session.connection, &connection.0);
            if is_removed {
                self.partition_count -= session.partitions.len();
                removed.push((group.clone(), session.holder));
            }
            !is_removed
        });
        removed
    }
}

/// Checks the number of partitions in a session, given the number in all other sessions.
fn check_partition_limits(count: usize, others: usize) -> OpResult<()> {
    if count <= SESSION_PARTITIONS_MAX && count + others <= TOTAL_PARTITIONS_MAX {
        return Ok(());
    }
    let message = format!(
        "a share session may have {SESSION_PARTITIONS_MAX} partitions, and all sessions of a broker \
         {TOTAL_PARTITIONS_MAX}; this one would have {count}, and the others have {others}"
    );
    let limit = if count > SESSION_PARTITIONS_MAX {
        Limit::RequestItems
    } else {
        Limit::ShareSessions
    };
    limit.report(&message);
    Err(OpError::new(KafkaError::ShareSessionLimitReached, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SESSIONS_MAX: usize = 3;
    const TOPIC: TopicId = TopicId::from_uuid(uuid::Uuid::from_u128(7));

    fn key(member: usize) -> SessionKey {
        (GroupId::unchecked("jobs"), member.to_string())
    }

    fn partitions(indexes: impl IntoIterator<Item = i32>) -> BTreeSet<PartitionKey> {
        indexes.into_iter().map(|index| (TOPIC, index)).collect()
    }

    fn advance_error(sessions: &mut ShareSessions, epoch: i32) -> Option<KafkaError> {
        let result = sessions.advance(&key(0), epoch, &BTreeSet::new(), &[]);
        result.err().map(|error| error.code)
    }

    #[test]
    fn session_checks_epochs_and_tracks_partitions() {
        let (mut sessions, connection) =
            (ShareSessions::new(SESSIONS_MAX), ShareConnection::default());
        let not_found = Some(KafkaError::ShareSessionNotFound);
        assert_eq!(advance_error(&mut sessions, 1), not_found);
        sessions
            .open(&key(0), &connection, partitions([0, 1]))
            .unwrap();
        let session = sessions.advance(&key(0), 1, &partitions([1, 2]), &[(TOPIC, 0)]);
        assert_eq!(session.unwrap().partitions, [(TOPIC, 1), (TOPIC, 2)]);
        for epoch in [-2, 1, 3] {
            let invalid = Some(KafkaError::InvalidShareSessionEpoch);
            assert_eq!(advance_error(&mut sessions, epoch), invalid);
        }
        assert_eq!(advance_error(&mut sessions, 2), None);

        sessions.by_key.get_mut(&key(0)).unwrap().next_epoch = i32::MAX;
        for epoch in [i32::MAX, 1, CLOSE_EPOCH] {
            assert_eq!(advance_error(&mut sessions, epoch), None);
        }
        assert_eq!(advance_error(&mut sessions, CLOSE_EPOCH), not_found);
        assert_eq!(sessions.partition_count, 0);
    }

    #[test]
    fn reopened_session_keeps_its_holder_and_outlives_the_old_connection() {
        let mut sessions = ShareSessions::new(SESSIONS_MAX);
        let (old, new) = (ShareConnection::default(), ShareConnection::default());
        let holder = sessions
            .open(&key(0), &old, partitions([0]))
            .unwrap()
            .holder;
        let reopened = sessions.open(&key(0), &new, partitions([1])).unwrap();
        assert_eq!(reopened.holder, holder);
        assert_eq!(reopened.partitions, [(TOPIC, 1)]);
        assert!(!old.has_sessions() && new.has_sessions());
        assert_eq!(sessions.remove_all_of(&old), []);
        assert!(sessions.is_open(&key(0), holder));
        assert_eq!(sessions.remove_all_of(&new), [(key(0).0, holder)]);
        assert_eq!(sessions.partition_count, 0);

        sessions.open(&key(0), &new, partitions([1])).unwrap();
        assert!(!sessions.is_open(&key(0), holder));
    }

    #[test]
    fn limits_reject_new_sessions_and_partitions_but_keep_existing_ones() {
        let (mut sessions, connection) =
            (ShareSessions::new(SESSIONS_MAX), ShareConnection::default());
        let limit_reached = KafkaError::ShareSessionLimitReached;
        for member in 0..SESSIONS_MAX {
            sessions
                .open(&key(member), &connection, partitions([0]))
                .unwrap();
        }
        let result = sessions.open(&key(SESSIONS_MAX), &connection, partitions([0]));
        assert_eq!(result.unwrap_err().code, limit_reached);

        let count = i32::try_from(SESSION_PARTITIONS_MAX).unwrap();
        sessions
            .open(&key(0), &connection, partitions(0..count))
            .unwrap();
        let result = sessions.advance(&key(0), 1, &partitions([count]), &[]);
        assert_eq!(result.unwrap_err().code, limit_reached);
        assert_eq!(advance_error(&mut sessions, 1), None);

        sessions.partition_count = TOTAL_PARTITIONS_MAX;
        let result = sessions.advance(&key(1), 1, &partitions([1]), &[]);
        assert_eq!(result.unwrap_err().code, limit_reached);
    }
}
