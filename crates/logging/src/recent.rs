//! Keeps the latest log lines of this process in memory, for `trimaran support-bundle`.
//!
//! The buffer is global because the log is. It stays empty in a process that does not call
//! [`init`](crate::init), such as the simulator.

use std::collections::VecDeque;
use std::fmt::{Debug, Write as _};
use std::time::SystemTime;

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The groups of levels. Each has its own budget, so that debug lines cannot displace warnings.
const GROUPS: [&str; 3] = ["warning and error", "info", "debug"];
const GROUP_BYTES_MAX: usize = 512 * 1024;
const LINE_BYTES_MAX: usize = 4 * 1024;
/// Precedes a panic's message in the error of a task.
const PANIC_PHRASE: &str = "panicked with message";

static BUFFER: Mutex<Buffer> = Mutex::new(Buffer::new());

/// Returns the latest log lines, oldest first, after a note on those that were dropped.
pub fn recent_lines() -> String {
    BUFFER.lock().text()
}

/// Copies the events that pass the filter and the rate limit into the buffer.
#[derive(Debug)]
pub(crate) struct RecentLines;

impl<S: Subscriber> Layer<S> for RecentLines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = *event.metadata().level();
        // The verbose lines of libraries may dump the messages that they handle.
        if level <= Level::WARN || event.metadata().target().starts_with("trimaran") {
            // A value's formatter may panic and thereby log, so it runs without the lock.
            let line = format_line(event, SystemTime::now());
            BUFFER.lock().push(level, line);
        }
    }
}

/// Formats an event as one line. It omits the messages of panics, which may quote records.
fn format_line(event: &Event<'_>, now: SystemTime) -> String {
    let target = event.metadata().target();
    let time = humantime::format_rfc3339_micros(now.max(SystemTime::UNIX_EPOCH));
    let mut text = format!("{time} {:>5} {target}:", event.metadata().level());
    event.record(&mut |field: &Field, value: &dyn Debug| {
        // Writing to a string fails only if a value's formatter does.
        let _ = match (target, field.name()) {
            (crate::SUMMARY_TARGET, "cause") => Ok(()),
            (_, "message") => write!(text, " {value:?}"),
            (_, name) => write!(text, " {name}={value:?}"),
        };
    });
    if let Some(start) = text.find(PANIC_PHRASE) {
        text.replace_range(start.., "panicked");
    }
    let mut line = String::new();
    for character in text.chars() {
        if line.len() >= LINE_BYTES_MAX {
            line.push_str(" [truncated]");
            break;
        } else if character.is_control() {
            line.extend(character.escape_default());
        } else {
            line.push(character);
        }
    }
    line
}

struct Buffer {
    groups: [Group; GROUPS.len()],
    next_sequence: u64,
}

struct Group {
    /// Each line with its sequence number among the lines of all groups.
    lines: VecDeque<(u64, Box<str>)>,
    bytes: usize,
    dropped: u64,
}

impl Buffer {
    const fn new() -> Self {
        const EMPTY: Group = Group {
            lines: VecDeque::new(),
            bytes: 0,
            dropped: 0,
        };
        Self {
            groups: [EMPTY; GROUPS.len()],
            next_sequence: 0,
        }
    }

    fn push(&mut self, level: Level, line: String) {
        let [warnings, info, debug] = &mut self.groups;
        let group = match level {
            Level::ERROR | Level::WARN => warnings,
            Level::INFO => info,
            _ => debug,
        };
        group.bytes += line.len();
        group.lines.push_back((self.next_sequence, line.into()));
        self.next_sequence += 1;
        while group.bytes > GROUP_BYTES_MAX
            && let Some((_, oldest)) = group.lines.pop_front()
        {
            group.bytes -= oldest.len();
            group.dropped += 1;
        }
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for (Group { dropped, .. }, name) in self.groups.iter().zip(GROUPS) {
            if *dropped > 0 {
                text += &format!("# {dropped} earlier {name} lines are only in the node's log\n");
            }
        }
        let mut lines: Vec<_> = self.groups.iter().flat_map(|group| &group.lines).collect();
        lines.sort_by_key(|(sequence, _)| *sequence);
        text.extend(lines.into_iter().flat_map(|(_, line)| [&**line, "\n"]));
        text
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn debug_lines_displace_only_older_debug_lines() {
        let mut buffer = Buffer::new();
        buffer.push(Level::INFO, "started".to_owned());
        for number in 0..600 {
            buffer.push(Level::DEBUG, format!("{number:1024}"));
        }
        buffer.push(Level::ERROR, "failed".to_owned());
        let text = buffer.text();
        let lines: Vec<_> = text.lines().map(str::trim).collect();
        let note = "# 88 earlier debug lines are only in the node's log";
        assert_eq!(lines[..3], [note, "started", "88"]);
        assert_eq!(lines[513..], ["599", "failed"]);
    }

    #[test]
    fn lines_are_bounded_and_omit_panic_messages_and_the_debug_output_of_libraries() {
        let subscriber = tracing_subscriber::registry().with(RecentLines);
        tracing::subscriber::with_default(subscriber, || {
            tracing::debug!(partition = 7, "two\nlines");
            tracing::debug!(target: "openraft", "payload");
            tracing::warn!(target: "openraft", "no leader");
            tracing::error!(target: crate::SUMMARY_TARGET, cause = "payload", "a panic");
            tracing::error!(error = %"task 1 panicked with message \"payload\"", "failed");
            tracing::info!("{}", "é".repeat(100_000));
        });
        let text = recent_lines();
        assert!(text.contains("DEBUG trimaran_logging::recent::tests: two\\nlines partition=7\n"));
        assert_eq!(text.lines().count(), 5, "{text}");
        assert!(!text.contains("payload"), "{text}");
        assert!(text.len() < 2 * LINE_BYTES_MAX);
    }
}
