//! Events that make a log wait for the disk. With one thread for all requests, everybody would wait with it.

use trimaran_types::KafkaError;

use super::event::Event;
use super::owner::{EndAsked, Owner};

impl Owner {
    /// Acts on events. What waits for the disk does so on a thread that serves no requests. `None` when the owner
    /// has ended with that thread.
    pub(super) async fn act(
        mut self: Box<Self>,
        events: &mut Vec<Event>,
    ) -> Option<(Box<Self>, Option<EndAsked>)> {
        if !events.iter().any(|event| self.waits_for_disk_in(event)) {
            let closing = self.take(events);
            return Some((self, closing));
        }
        let mut events = std::mem::take(events);
        let acting = tokio::task::spawn_blocking(move || {
            let closing = self.take(&mut events);
            (self, closing)
        });
        acting.await.ok()
    }

    /// Whether an event makes the log sync something itself, or read what is in no memory.
    fn waits_for_disk_in(&self, event: &Event) -> bool {
        match event {
            Event::Checkpoint(_) | Event::ReplaceSegments(_) => true,
            // Segments that nobody has read for days are looked into, and files get other names.
            Event::Retain(_) | Event::DeleteSegments(_) => true,
            Event::Assign(to) => to.settings.log.compacted && !self.settings.log.compacted,
            // The log is going to be truncated, or to record its purged end.
            Event::Fetched(fetched) => {
                let result = &fetched.result;
                result.diverging.is_some()
                    || result.error == Some(KafkaError::OffsetOutOfRange)
                    || (self.settings.log.compacted && self.inherited_purged_end(result).is_some())
            }
            _ => false,
        }
    }
}
