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
const PARTITION_BYTES: usize = 144;
/// The same of a topic without its name: mostly the smallest map.
const TOPIC_BYTES: usize = 1024;

/// What the fetches of one client have said and heard so far.
#[derive(Debug)]
pub(in crate::kafka) struct Session {
    id: i32,
    /// That of the next fetch.
    epoch: i32,
    /// Whether its fetches identify topics by id, which cannot change during a session.
    uses_topic_ids: bool,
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
    /// Returns the session that `fetch` uses, taken out of `kept`, and fills `fetch` with all of its partitions.
    /// Returns `None` if the client uses no session, the session became empty, or there is no memory for a new one.
    ///
    /// # Errors
    /// The session is unknown or outgrows the memory. Or the epoch or the form of topics is wrong, which leaves the
    /// session in `kept`.
    pub(super) fn after(
        kept: &mut Option<Self>,
        fetch: &mut Fetch,
        budget: &Arc<ByteBudget>,
    ) -> Result<Option<Self>, KafkaError> {
        let uses_topic_ids = fetch.version >= 13;
        match fetch.session {
            SessionStep::Without { closes } => {
                kept.take_if(|session| session.id == closes);
                Ok(None)
            }
            SessionStep::Begins => {
                *kept = None;
                let mut session = Self::new(uses_topic_ids, budget.share());
                Ok(session.take_in(fetch).then_some(session))
            }
            SessionStep::GoesOn { id, epoch } => {
                match kept.as_ref().filter(|session| session.id == id) {
                    None => return Err(KafkaError::FetchSessionIdNotFound),
                    Some(session) if session.epoch != epoch => {
                        return Err(KafkaError::InvalidFetchSessionEpoch);
                    }
                    Some(session) if session.uses_topic_ids != uses_topic_ids => {
                        return Err(KafkaError::FetchSessionTopicIdError);
                    }
                    Some(_) => {}
                }
                let session = kept
                    .take()
                    .and_then(|mut it| it.take_in(fetch).then_some(it));
                let session = session.ok_or(KafkaError::FetchSessionIdNotFound)?;
                if session.topics.is_empty() {
                    return Ok(None);
                }
                fetch.topics = session.in_turn();
                Ok(Some(session))
            }
        }
    }

    fn new(uses_topic_ids: bool, memory: ByteShare) -> Self {
        Self {
            id: rand::random_range(1..=i32::MAX),
            epoch: 0,
            uses_topic_ids,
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
            for from in partitions {
                let told = known.get(&from.partition).and_then(|it| it.told);
                let from = from.clone();
                known.insert(from.partition, Wanted { from, told });
            }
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
                told.is_none() || told != now || place.has_records() || place.diverging.is_some()
            });
            if let Some(last) = places.iter().rfind(|place| place.has_records()) {
                self.served = Some((topic.clone(), last.from.partition));
            }
        }
        answer.retain(|(_, places)| !places.is_empty());
    }
}
