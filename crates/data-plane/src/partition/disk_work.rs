//! Moves events that block on disk I/O off the runtime's threads, where they would stall other
//! requests.

use trimaran_types::KafkaError;

use super::event::Event;
use super::owner::{CloseRequest, Owner};

impl Owner {
    /// Processes `events`, on a blocking thread if any of them may wait for the disk. Returns
    /// `None` if the owner was lost with that thread.
    pub(super) async fn process_events(
        mut self: Box<Self>,
        events: &mut Vec<Event>,
    ) -> Option<(Box<Self>, Option<CloseRequest>)> {
        if !events.iter().any(|event| self.blocks_on_disk(event)) {
            let closing = self.handle_events(events);
            return Some((self, closing));
        }
        let mut events = std::mem::take(events);
        let task = tokio::task::spawn_blocking(move || {
            let closing = self.handle_events(&mut events);
            (self, closing)
        });
        task.await.ok()
    }

    /// Returns whether the event makes the log sync inline or read data that is unlikely to be
    /// cached.
    fn blocks_on_disk(&self, event: &Event) -> bool {
        match event {
            Event::Checkpoint(_) | Event::ReplaceSegments(_) => true,
            // These read cold segments and rename files.
            Event::Retain(_) | Event::DeleteSegments(_) => true,
            Event::Assign(assignment) => {
                assignment.settings.log.compacted && !self.settings.log.compacted
            }
            // The response makes the follower truncate its log or persist its purged end offset.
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
