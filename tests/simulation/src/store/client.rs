//! [`StoreClient`]: one broker's requests to the store, and what the faults do to them.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::sleep;
use trimaran_remote_log::store::{Condition, Store, StoreError, StoreFuture, StoreUrl, Version};

use super::objects::is_segment;
use super::{Effect, ObjectStore, Objects, Write, WriteId, with};
use crate::runtime::{self, random};

/// The longest time by which a late write follows its request.
const LATENESS_MAX: Duration = Duration::from_secs(90);

/// One cluster's part of the store, as a broker sees it.
#[derive(Debug)]
pub(crate) struct StoreClient {
    pub(crate) broker: u32,
    /// The start of all keys. It is empty for the cluster whose backup is checked.
    pub(crate) prefix: &'static str,
}

/// How a request ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    Response,
    /// The request fails without an effect, for this cause.
    Rejected(&'static str),
    /// The request takes effect, and then fails.
    LostResponse,
    /// The request fails, and then takes effect.
    Late,
}

/// The course of one request.
struct Course {
    request_delay: Duration,
    response_delay: Duration,
    ending: Ending,
    corrupts: bool,
}

impl Course {
    fn draw(store: &mut ObjectStore, broker: u32, is_write: bool) -> Self {
        let (mut latency_max, mut corrupts) = (store.latency_max, false);
        let mut ending = Ending::Response;
        for effect in store.draw_effects(broker) {
            match effect {
                Effect::Delay(extra) => latency_max += extra,
                Effect::Corruption => corrupts = true,
                _ if matches!(ending, Ending::Rejected(_)) => {}
                Effect::Outage(timeout) => {
                    latency_max += timeout / 2;
                    ending = Ending::Rejected("the store is unreachable");
                }
                Effect::Throttle(limit) if store.exceeds_rate(limit) => {
                    ending = Ending::Rejected("503 Slow Down");
                }
                Effect::Error if is_write && random::one_in(2) => ending = Ending::LostResponse,
                Effect::Error => ending = Ending::Rejected("500 Internal Server Error"),
                Effect::LateWrite if is_write => ending = Ending::Late,
                Effect::Throttle(_) | Effect::LateWrite => {}
            }
        }
        match ending {
            Ending::Response => {}
            Ending::Rejected(_) => store.objects.count("rejected requests", 1),
            Ending::LostResponse => store.objects.count("lost responses", 1),
            Ending::Late => store.objects.count("late writes", 1),
        }
        Self {
            request_delay: random::duration(Duration::from_millis(1), latency_max),
            response_delay: random::duration(Duration::ZERO, latency_max),
            ending,
            corrupts,
        }
    }
}

fn unavailable(cause: &str) -> StoreError {
    StoreError::Unavailable(cause.to_owned())
}

fn draw_lateness() -> Duration {
    let limit = LATENESS_MAX / random::pick(&[1, 3, 30]);
    random::duration(Duration::from_secs(1), limit)
}

/// A queued write whose caller waits. If the caller is killed or cancelled, the write can be late.
struct InFlight {
    broker: u32,
    id: WriteId,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        with(|store| {
            let may_be_late = store
                .faults_of(self.broker)
                .any(|it| it.effect == Effect::LateWrite);
            if may_be_late && let Some(write) = store.writes.remove(&self.id) {
                store.objects.count("late writes", 1);
                store.queue(draw_lateness(), write);
            }
        });
    }
}

impl StoreClient {
    fn full_key(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    async fn read<T>(
        &self,
        key: &str,
        query: impl FnOnce(&mut Objects) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        runtime::trace((self.broker, key));
        let course = with(|store| Course::draw(store, self.broker, false));
        sleep(course.request_delay).await;
        let result = match course.ending {
            Ending::Rejected(cause) => Err(unavailable(cause)),
            _ => with(|store| query(&mut store.objects)),
        };
        sleep(course.response_delay).await;
        result
    }

    async fn write(&self, mut write: Write) -> Result<Version, StoreError> {
        let course = with(|store| Course::draw(store, self.broker, true));
        let mut is_conditional = false;
        if let Write::Put {
            key,
            condition,
            is_corrupted,
            ..
        } = &mut write
        {
            *is_corrupted = course.corrupts && is_segment(key);
            is_conditional = *condition != Condition::Always;
        }
        let (reply, mut result) = oneshot::channel();
        let round_trip = course.request_delay + course.response_delay;
        match course.ending {
            Ending::Rejected(cause) => {
                sleep(round_trip).await;
                return Err(unavailable(cause));
            }
            Ending::Late => {
                with(|store| store.queue(round_trip + draw_lateness(), (write, reply)));
                sleep(round_trip).await;
                return Err(unavailable("the request has timed out"));
            }
            Ending::Response | Ending::LostResponse => {}
        }
        let in_flight = InFlight {
            broker: self.broker,
            id: with(|store| store.queue(course.request_delay, (write, reply))),
        };
        sleep(course.request_delay).await;
        // Any access applies the writes that are due.
        drop(in_flight);
        sleep(course.response_delay).await;
        match course.ending {
            Ending::Response => result.try_recv().expect("the write was due"),
            // A client library that repeats the request conflicts with its own first attempt.
            _ if is_conditional && random::one_in(2) => Err(StoreError::Conflict),
            _ => Err(unavailable("the connection was reset")),
        }
    }
}

impl Store for StoreClient {
    fn put<'a>(
        &'a self,
        key: &'a str,
        parts: Vec<Bytes>,
        condition: Condition,
    ) -> StoreFuture<'a, Version> {
        Box::pin(self.write(Write::Put {
            key: self.full_key(key),
            bytes: parts.concat().into(),
            condition,
            is_corrupted: false,
        }))
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Bytes, Version)> {
        Box::pin(self.read(key, |objects| objects.get(&self.full_key(key))))
    }

    fn get_range<'a>(&'a self, key: &'a str, range: Range<u64>) -> StoreFuture<'a, Bytes> {
        Box::pin(self.read(key, |objects| objects.get_range(&self.full_key(key), range)))
    }

    fn list<'a>(&'a self, folder: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(self.read(folder, |objects| {
            let keys = objects.list(&self.full_key(folder));
            Ok(keys
                .iter()
                .map(|key| key[self.prefix.len()..].to_owned())
                .collect())
        }))
    }

    fn delete(&self, keys: Vec<String>) -> StoreFuture<'_, ()> {
        let keys = keys.iter().map(|key| self.full_key(key)).collect();
        Box::pin(async { self.write(Write::Delete(keys)).await.map(drop) })
    }

    fn open_other(&self, _: &StoreUrl) -> Result<Arc<dyn Store>, String> {
        Ok(Arc::new(Self {
            prefix: "",
            ..*self
        }))
    }
}
