//! [`TopicUsers`]: the open Kafka connections whose clients hold offsets, sequence numbers or leader
//! epochs of a topic. A restoration must not give that topic's name to another one.
//!
//! Nothing is recorded while no topic can be restored. A request locks only its own connection's entry.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{MetadataOffset, TopicId, TopicName};

use crate::RequestContext;

/// A client whose state belongs to one topic, although it refers to the topic by name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum TopicUser {
    Group(String),
    /// An open transaction, by its transactional id.
    Transaction(String),
    Mirror(String),
    /// A connection that fetches, by its client id and host.
    Consumer(String),
    /// A connection that produces, by its client id and host.
    Producer(String),
    /// A connection that has asked for the name while no topic had it, by its client id and host.
    Waiting(String),
}

/// How a request uses a topic.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TopicUse<'a> {
    Fetch,
    Produce,
    /// A request for the metadata of a deleted topic's name.
    Wait,
    Commit {
        group: &'a str,
    },
}

#[derive(Debug)]
struct UsedTopic {
    name: TopicName,
    /// The end of this broker's metadata at the latest use.
    used_at: MetadataOffset,
    consumer: Option<TopicUser>,
    producer: Option<TopicUser>,
    group: Option<TopicUser>,
    waiting: Option<TopicUser>,
}

type ConnectionTopics = Mutex<BTreeMap<TopicId, UsedTopic>>;

/// The topics that each connection has used. An entry is dropped with its connection.
#[derive(Debug, Default)]
pub(crate) struct TopicUsers {
    connections: Mutex<Vec<Weak<ConnectionTopics>>>,
}

impl TopicUsers {
    /// Records that the caller's connection uses `topic`.
    pub(crate) fn record(
        &self,
        context: &RequestContext,
        image: &MetadataImage,
        topic: &TopicImage,
        usage: TopicUse<'_>,
    ) {
        if image.deleted_topics.is_empty() {
            return;
        }
        let Some(slot) = context
            .connection
            .attachment::<OnceLock<Arc<ConnectionTopics>>>()
        else {
            return;
        };
        let mut topics = slot.get_or_init(|| self.register()).lock();
        if !topics.contains_key(&topic.topic_id) && topics.len() > 2 * image.topics.len() {
            topics.retain(|_, used| {
                let mut namesakes = image.deleted_topics.named(&used.name);
                namesakes.any(|deleted| deleted.deletion.offset < used.used_at)
            });
        }
        let used = topics.entry(topic.topic_id).or_insert_with(|| UsedTopic {
            name: topic.name.clone(),
            used_at: MetadataOffset::ZERO,
            consumer: None,
            producer: None,
            group: None,
            waiting: None,
        });
        used.used_at = used.used_at.max(image.position.next_offset);
        match usage {
            TopicUse::Fetch => used
                .consumer
                .get_or_insert_with(|| TopicUser::Consumer(client_label(context))),
            TopicUse::Produce => used
                .producer
                .get_or_insert_with(|| TopicUser::Producer(client_label(context))),
            TopicUse::Wait => used
                .waiting
                .get_or_insert_with(|| TopicUser::Waiting(client_label(context))),
            TopicUse::Commit { group } => used
                .group
                .get_or_insert_with(|| TopicUser::Group(group.to_owned())),
        };
    }

    fn register(&self) -> Arc<ConnectionTopics> {
        let topics = Arc::default();
        let mut connections = self.connections.lock();
        if connections.len() == connections.capacity() {
            connections.retain(|connection| connection.strong_count() > 0);
            // The spare capacity amortises the scan.
            let open = connections.len();
            connections.reserve(open);
        }
        connections.push(Arc::downgrade(&topics));
        topics
    }

    /// Returns the clients that have used `name` for a topic other than `topic_id` after `since`.
    pub(crate) fn of_namesakes(
        &self,
        name: &TopicName,
        topic_id: TopicId,
        since: MetadataOffset,
    ) -> Vec<TopicUser> {
        self.select(name, since, |id, used| {
            let users = [&used.consumer, &used.producer, &used.group].into_iter();
            users
                .flatten()
                .filter(|_| id != topic_id)
                .cloned()
                .collect()
        })
    }

    /// Returns the clients that have asked for `name` after `since`, while no topic had it.
    pub(crate) fn waiting_for(&self, name: &TopicName, since: MetadataOffset) -> Vec<TopicUser> {
        self.select(name, since, |_, used| Vec::from_iter(used.waiting.clone()))
    }

    fn select(
        &self,
        name: &TopicName,
        since: MetadataOffset,
        users_of: impl Fn(TopicId, &UsedTopic) -> Vec<TopicUser>,
    ) -> Vec<TopicUser> {
        let connections = self.connections.lock().clone();
        let mut users = Vec::new();
        for topics in connections.iter().filter_map(Weak::upgrade) {
            for (id, used) in topics.lock().iter() {
                if used.name == *name && used.used_at > since {
                    users.extend(users_of(*id, used));
                }
            }
        }
        users
    }
}

fn client_label(context: &RequestContext) -> String {
    let id = context.client_id.as_deref().unwrap_or_default();
    match context.peer_address {
        Some(address) => format!("'{id:.200}' at {}", address.ip().to_canonical()),
        None => format!("'{id:.200}'"),
    }
}
