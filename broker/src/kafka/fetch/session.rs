//! [`Session`]: what the fetches of one client have said and heard so far (KIP-227).
//!
//! In a session a fetch names only the partitions that have changed, and its answer only those with news. A session
//! ends with its connection, so none has to be evicted. A client whose session is gone begins another one.

use std::collections::BTreeMap;
use std::sync::Arc;

use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
use trimaran_types::{KafkaError, Offset};

use super::Place;
use super::asked::{Fetch, SessionStep, StartAt};
use super::found::Found;
use crate::kafka::topics::Named;

/// Memory of a partition, with the room that a map leaves free beside it.
const PARTITION_BYTES: usize = 128;
/// The same of a topic without its name: mostly the smallest map.
const TOPIC_BYTES: usize = 1024;

/// What the fetches of one client have said and heard so far.
#[derive(Debug)]
pub(in crate::kafka) struct Session {
    id: i32,
    /// That of the next fetch.
    epoch: i32,
    /// That of all its fetches: another one may name topics in another way.
    version: i16,
    topics: BTreeMap<Named, BTreeMap<i32, Wanted>>,
    /// The last partition that had records in an answer. The next answer begins behind it, so that full answers
    /// starve no partition.
    served: Option<(Named, i32)>,
    memory: ByteShare,
}

#[derive(Debug)]
struct Wanted {
    from: StartAt,
    /// The log start, last stable offset and high watermark that the client heard last.
    told: Option<[Offset; 3]>,
}

impl Session {
    /// The session that there is with this fetch, which names all of its partitions afterwards. None where the
    /// client wants none, or there is no memory for a new one.
    ///
    /// # Errors
    /// The fetch goes on with a session that is not the `kept` one, or not in its order, or that outgrows the memory.
    pub(super) fn after(
        kept: Option<Self>,
        fetch: &mut Fetch,
        budget: &Arc<ByteBudget>,
    ) -> Result<Option<Self>, KafkaError> {
        match fetch.session {
            SessionStep::Without => Ok(None),
            SessionStep::Begins => {
                drop(kept);
                let mut session = Self::new(fetch.version, budget.share());
                Ok(session.take_in(fetch).then_some(session))
            }
            SessionStep::GoesOn { id, epoch } => {
                let session = kept.filter(|it| it.id == id && it.version == fetch.version);
                let mut session = session.ok_or(KafkaError::FetchSessionIdNotFound)?;
                if epoch != session.epoch {
                    return Err(KafkaError::InvalidFetchSessionEpoch);
                }
                if !session.take_in(fetch) {
                    return Err(KafkaError::FetchSessionIdNotFound);
                }
                fetch.topics = session.in_turn();
                Ok(Some(session))
            }
        }
    }

    fn new(version: i16, memory: ByteShare) -> Self {
        Self {
            id: rand::random_range(1..=i32::MAX),
            epoch: 0,
            version,
            topics: BTreeMap::new(),
            served: None,
            memory,
        }
    }

    pub(super) const fn id(&self) -> i32 {
        self.id
    }

    /// Applies the changes of a fetch; whether there is memory for them.
    fn take_in(&mut self, fetch: &Fetch) -> bool {
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        for (topic, partitions) in &fetch.topics {
            let known = self.topics.entry(topic.clone()).or_default();
            known.extend(partitions.iter().map(|from| {
                let (from, told) = (from.clone(), None);
                (from.partition, Wanted { from, told })
            }));
        }
        for (topic, partitions) in &fetch.forgotten {
            if let Some(known) = self.topics.get_mut(topic) {
                for partition in partitions {
                    known.remove(partition);
                }
            }
        }
        self.topics.retain(|_, known| !known.is_empty());
        let bytes = self.topics.iter().map(|(topic, known)| {
            let name = match topic {
                Named::Name(name) => name.len(),
                Named::Id(_) => 0,
            };
            name + TOPIC_BYTES + known.len() * PARTITION_BYTES
        });
        self.memory.resize(bytes.sum())
    }

    /// All partitions, beginning behind the one that was served last.
    fn in_turn(&self) -> Vec<(Named, Vec<StartAt>)> {
        let served = self.served.as_ref().map(|(topic, number)| (topic, *number));
        let part = |is_behind: bool| {
            self.topics.iter().filter_map(move |(topic, known)| {
                let all = known.values().map(|wanted| &wanted.from);
                let part = all.filter(|from| (Some((topic, from.partition)) > served) == is_behind);
                let part: Vec<_> = part.cloned().collect();
                (!part.is_empty()).then(|| (topic.clone(), part))
            })
        };
        part(true).chain(part(false)).collect()
    }

    /// Leaves of an answer what the client does not know yet.
    pub(super) fn keep_news(&mut self, answer: &mut Vec<(Named, Vec<Place>)>) {
        for (topic, places) in answer.iter_mut() {
            let Some(known) = self.topics.get_mut(topic) else {
                continue;
            };
            places.retain(|place| {
                let found = place.found.as_ref().ok();
                let now = found.map(Found::offsets);
                let wanted = known.get_mut(&place.from.partition);
                let told = wanted.and_then(|wanted| std::mem::replace(&mut wanted.told, now));
                told.is_none() || told != now || place.has_records()
            });
            if let Some(last) = places.iter().rfind(|place| place.has_records()) {
                self.served = Some((topic.clone(), last.from.partition));
            }
        }
        answer.retain(|(_, places)| !places.is_empty());
    }
}
