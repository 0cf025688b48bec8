//! [`KnownRecord`]: what acknowledgements and reads say about one record of a log.

use std::fmt;
use std::time::Duration;

use trimaran_types::Offset;

use super::report::Operation;
use super::timeline::END_OF_RUN;
use crate::history::{Attempt, Event, FinalRead, Idempotence, ObservedRecord, Read, ValueId};

/// What identifies a record to a consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Content {
    /// A value, or `None` if it does not have the format that the run's producers use.
    Value(Option<ValueId>),
    /// A tombstone for a key.
    Tombstone(Option<u32>),
}

impl Content {
    pub(super) const fn sent(attempt: &Attempt) -> Self {
        if attempt.tombstone {
            Self::Tombstone(attempt.key)
        } else {
            Self::Value(Some(attempt.value))
        }
    }

    pub(super) const fn observed(record: &ObservedRecord) -> Self {
        if record.tombstone {
            Self::Tombstone(record.key)
        } else {
            Self::Value(record.value)
        }
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(Some(value)) => write!(f, "value {value}"),
            Self::Value(None) => f.write_str("a value without an id"),
            Self::Tombstone(Some(key)) => write!(f, "a tombstone for key {key}"),
            Self::Tombstone(None) => f.write_str("a tombstone without a key"),
        }
    }
}

/// The attempts that may have written one value.
#[derive(Clone, Copy)]
pub(super) struct Write<'a> {
    /// The earliest attempt.
    pub(super) first: &'a Attempt,
    /// The number of attempts.
    pub(super) attempts: usize,
    /// The idempotence that all attempts share.
    pub(super) idempotence: Idempotence,
    pub(super) is_acked: bool,
}

/// One response that shows a record at an offset.
#[derive(Clone, Copy)]
pub(super) enum Observation<'a> {
    Ack(&'a Attempt),
    Read(&'a Read, &'a ObservedRecord),
    Final(&'a FinalRead, &'a ObservedRecord),
}

impl Observation<'_> {
    pub(super) const fn time(&self) -> Duration {
        match self {
            Self::Ack(attempt) => attempt.completed,
            Self::Read(read, _) => read.completed,
            Self::Final(..) => END_OF_RUN,
        }
    }
}

impl Operation for Observation<'_> {
    fn event(&self) -> Option<Event> {
        Some(match *self {
            Self::Ack(attempt) => Event::Produce(attempt.clone()),
            Self::Read(read, record) => Event::Read(Read {
                topic: read.topic.clone(),
                group: read.group.clone(),
                records: vec![*record],
                ..*read
            }),
            Self::Final(read, record) => Event::FinalRead(FinalRead {
                topic: read.topic.clone(),
                through: read.through.clone(),
                records: vec![*record],
                ..*read
            }),
        })
    }
}

/// All observations of the same content at the same offset.
pub(super) struct KnownRecord<'a> {
    pub(super) offset: Offset,
    pub(super) content: Content,
    /// The earliest observation.
    pub(super) first: Observation<'a>,
    /// The earliest acknowledgement.
    pub(super) ack: Option<&'a Attempt>,
    /// The earliest read with `read_committed`.
    pub(super) committed_read: Option<Observation<'a>>,
    /// Whether any read returned the record.
    pub(super) is_read: bool,
    /// The record's origin. A tombstone has one only if it was acknowledged.
    pub(super) write: Option<Write<'a>>,
    /// Whether the record is known to be visible to `read_committed` consumers.
    pub(super) is_visible: bool,
    /// Whether the record is visible and compaction must keep it.
    pub(super) is_required: bool,
}

impl<'a> KnownRecord<'a> {
    pub(super) const fn new(offset: Offset, content: Content, first: Observation<'a>) -> Self {
        Self {
            offset,
            content,
            first,
            ack: None,
            committed_read: None,
            is_read: false,
            write: None,
            is_visible: false,
            is_required: false,
        }
    }

    /// Adds an observation. The caller adds them in order of time.
    pub(super) fn observe(&mut self, observation: Observation<'a>) {
        match observation {
            Observation::Ack(attempt) => self.ack = self.ack.or(Some(attempt)),
            Observation::Read(read, _) if !read.read_committed => self.is_read = true,
            Observation::Read(..) | Observation::Final(..) => {
                self.is_read = true;
                self.committed_read = self.committed_read.or(Some(observation));
            }
        }
    }

    pub(super) fn key(&self) -> Option<u32> {
        match self.content {
            Content::Tombstone(key) => key,
            Content::Value(_) => self.write?.first.key,
        }
    }

    pub(super) fn transaction(&self) -> Option<u64> {
        self.write?.first.transaction
    }

    pub(super) const fn is_tombstone(&self) -> bool {
        matches!(self.content, Content::Tombstone(_))
    }
}
