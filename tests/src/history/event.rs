//! [`Event`] and [`History`]: one entry of any kind, and all entries of a run.

use serde::{Deserialize, Serialize};

use super::{
    Acknowledgement, AdminRead, AdminWrite, Attempt, DeleteRecords, Delivery, DrainedQueue,
    EndOffset, FinalRead, InvalidRequest, Leadership, OffsetCommit, OffsetFetch, ProducerInit,
    Read, RejectedPosition, SchemaLookup, SchemaRegistration, Secret, SubjectVersions,
    TopicSettings, Transaction, UnreadableBatch,
};

/// Defines an [`Event`] variant and a [`History`] field for each kind of entry.
macro_rules! events {
    ($($(#[$about:meta])* $field:ident: $variant:ident($entry:ty),)*) => {
        /// One entry of a history. In JSON, the field `type` names the variant.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "type", rename_all = "snake_case")]
        pub enum Event {
            $($(#[$about])* $variant($entry),)*
        }

        $(impl From<$entry> for Event {
            fn from(entry: $entry) -> Self {
                Self::$variant(entry)
            }
        })*

        /// The operations of all clients in one run, grouped by kind. Their order is irrelevant.
        #[derive(Debug, Clone, Default, PartialEq, Eq)]
        pub struct History {
            $($(#[$about])* pub $field: Vec<$entry>,)*
        }

        impl History {
            /// Adds an entry.
            pub fn push(&mut self, event: impl Into<Event>) {
                match event.into() {
                    $(Event::$variant(entry) => self.$field.push(entry),)*
                }
            }

            /// Returns a copy of every entry.
            pub fn events(&self) -> impl Iterator<Item = Event> {
                std::iter::empty::<Event>()
                    $(.chain(self.$field.iter().cloned().map(Event::$variant)))*
            }

            /// Returns the number of entries.
            pub fn event_count(&self) -> usize {
                [$(self.$field.len()),*].iter().sum()
            }
        }
    };
}

events! {
    /// The settings of a topic.
    topics: Topic(TopicSettings),
    /// An attempt to produce a value.
    attempts: Produce(Attempt),
    /// A successful read.
    reads: Read(Read),
    /// A position that was reached by reading and later rejected.
    rejected_positions: RejectedPosition(RejectedPosition),
    /// A full read at the end of the run. Every partition needs at least one.
    final_reads: FinalRead(FinalRead),
    /// A reported end offset.
    end_offsets: EndOffset(EndOffset),
    /// An attempt to delete records.
    deletions: DeleteRecords(DeleteRecords),
    /// A batch that could not be decoded.
    unreadable_batches: UnreadableBatch(UnreadableBatch),
    /// The start of a transactional producer.
    producer_inits: ProducerInit(ProducerInit),
    /// The end of a transaction.
    transactions: Transaction(Transaction),
    /// An attempt to commit an offset.
    offset_commits: OffsetCommit(OffsetCommit),
    /// A reported committed offset.
    offset_fetches: OffsetFetch(OffsetFetch),
    /// A record that a worker of a queue received.
    deliveries: Delivery(Delivery),
    /// An attempt to accept, release or reject a leased record, or to extend its lease.
    acknowledgements: Acknowledgement(Acknowledgement),
    /// The final state of a queue. Every queue needs one.
    drained_queues: DrainedQueue(DrainedQueue),
    /// An attempt to change metadata.
    admin_writes: AdminWrite(AdminWrite),
    /// A reported piece of metadata.
    admin_reads: AdminRead(AdminRead),
    /// A reported leader.
    leaderships: Leadership(Leadership),
    /// An attempt to register a schema.
    schema_registrations: SchemaRegistration(SchemaRegistration),
    /// A query for a schema.
    schema_lookups: SchemaLookup(SchemaLookup),
    /// The reported versions of a subject.
    subject_versions: SubjectVersions(SubjectVersions),
    /// A request that must not be accepted.
    invalid_requests: InvalidRequest(InvalidRequest),
    /// A credential that must not be revealed.
    secrets: Secret(Secret),
}
