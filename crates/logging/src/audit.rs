//! [`AuditLog`]: one JSON line for each login, failed login, denial and administrative change.
//!
//! A thread writes the lines, so that a slow disk delays no request. If it falls too far behind, or a
//! write fails, lines are dropped, and the next line says how many.

use std::convert::Infallible;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use trimaran_runtime::wall_clock;

/// The most memory that lines may occupy while they wait for the writer.
const QUEUED_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The additional memory that only `change` events may use. Any client can cause failed logins or
/// denials, and must not displace the record of a change with them.
const CHANGE_RESERVE_BYTES: usize = 4 * 1024 * 1024;
/// The size at which a file is renamed to `<name>.1`.
const FILE_BYTES_MAX: u64 = 100 * 1024 * 1024;
/// How many renamed files are kept.
const OLD_FILES_MAX: usize = 9;
/// Longer texts in an event are truncated.
const TEXT_BYTES_MAX: usize = 1_024;
/// How long [`AuditLog::flush`] waits for the writer.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The value of the setting `audit.log`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum AuditDestination {
    /// Nothing is recorded.
    #[default]
    Off,
    /// The standard output, on which a server writes nothing else.
    Stdout,
    /// A file, which is rotated by size.
    File(PathBuf),
}

impl FromStr for AuditDestination {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text.trim().to_ascii_lowercase().as_str() {
            "off" | "" => Self::Off,
            "stdout" => Self::Stdout,
            _ => Self::File(text.trim().into()),
        })
    }
}

impl std::fmt::Display for AuditDestination {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Off => formatter.write_str("off"),
            Self::Stdout => formatter.write_str("stdout"),
            Self::File(path) => path.display().fmt(formatter),
        }
    }
}

/// A node's audit log. Clones write to the same destination. The default records nothing.
#[derive(Debug, Clone, Default)]
pub struct AuditLog {
    queue: Option<(Sender<Message>, Arc<Shared>)>,
}

#[derive(Debug)]
struct Shared {
    node: String,
    queued_bytes: AtomicUsize,
    dropped: AtomicU64,
}

#[derive(Debug)]
enum Message {
    Line(String),
    /// Requests a confirmation that all earlier lines have been written.
    Flush(Sender<()>),
}

impl AuditLog {
    /// Opens the audit log of `node`, such as `broker-1`.
    ///
    /// # Errors
    /// Fails if the file cannot be opened or the thread cannot be started.
    pub fn open(destination: &AuditDestination, node: &str) -> io::Result<Self> {
        let sink = match destination {
            AuditDestination::Off => return Ok(Self::default()),
            AuditDestination::Stdout => Sink::Stdout,
            AuditDestination::File(path) => Sink::File(path.clone(), open_file(path)?),
        };
        let shared = Arc::new(Shared {
            node: node.to_owned(),
            queued_bytes: AtomicUsize::new(0),
            dropped: AtomicU64::new(0),
        });
        let (sender, messages) = mpsc::channel();
        let for_writer = Arc::clone(&shared);
        let thread = std::thread::Builder::new().name("audit-log".to_owned());
        thread.spawn(move || write_lines(sink, &messages, &for_writer))?;
        let queue = Some((sender, shared));
        Ok(Self { queue })
    }

    /// Returns whether events are recorded.
    pub const fn is_enabled(&self) -> bool {
        self.queue.is_some()
    }

    /// Records an event: `login`, `login_failed`, `denied`, `would_deny` or `change`. `fields` is a JSON
    /// object without secrets. Its null fields are left out, and its long texts are truncated.
    pub fn record(&self, event: &'static str, fields: Value) {
        let Some((sender, shared)) = &self.queue else {
            return;
        };
        let line = format_line(wall_clock(), &shared.node, event, fields);
        let bytes = line.len();
        let queued = shared.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
        let queued_max = match event {
            "change" => QUEUED_BYTES_MAX + CHANGE_RESERVE_BYTES,
            _ => QUEUED_BYTES_MAX,
        };
        if queued > queued_max || sender.send(Message::Line(line)).is_err() {
            shared.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
            shared.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the number of events that could not be written since the start.
    pub fn dropped(&self) -> u64 {
        let shared = self.queue.as_ref().map(|(_, shared)| shared);
        shared.map_or(0, |shared| shared.dropped.load(Ordering::Relaxed))
    }

    /// Blocks, for at most two seconds, until the recorded events have been written.
    pub fn flush(&self) {
        if let Some((sender, _)) = &self.queue {
            let (confirm, confirmation) = mpsc::channel();
            let _ = sender.send(Message::Flush(confirm));
            let _ = confirmation.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

/// Formats an event as one line of ASCII, so that no name can pass for a line break, a terminal
/// command or another name.
fn format_line(time: SystemTime, node: &str, event: &str, mut fields: Value) -> String {
    truncate_texts(&mut fields);
    let time = humantime::format_rfc3339_millis(time);
    let mut json = format!(
        r#"{{"time":"{time}","node":{},"event":"{event}""#,
        json!(node)
    );
    let fields = fields.as_object().into_iter().flatten();
    // Writing to a string cannot fail.
    for (name, value) in fields.filter(|(_, value)| !value.is_null()) {
        let _ = write!(json, ",{}:{value}", json!(name));
    }
    let mut line = String::with_capacity(json.len() + 2);
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte @ b' '..=b'~') => line.push(byte.into()),
            _ => _ = write!(line, "\\u{unit:04x}"),
        }
    }
    line + "}\n"
}

fn truncate_texts(value: &mut Value) {
    match value {
        Value::String(text) if text.len() > TEXT_BYTES_MAX => {
            text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
            text.push_str("...");
        }
        Value::Array(items) => items.iter_mut().for_each(truncate_texts),
        Value::Object(fields) => fields.values_mut().for_each(truncate_texts),
        _ => {}
    }
}

fn write_lines(mut sink: Sink, messages: &Receiver<Message>, shared: &Shared) {
    let mut reported = 0;
    for message in messages {
        let mut line = match message {
            Message::Line(line) => line,
            Message::Flush(confirm) => {
                let _ = confirm.send(());
                continue;
            }
        };
        shared.queued_bytes.fetch_sub(line.len(), Ordering::Relaxed);
        let dropped = shared.dropped.load(Ordering::Relaxed);
        if dropped > reported {
            let fields = json!({ "count": dropped - reported });
            line = format_line(wall_clock(), &shared.node, "events_dropped", fields) + &line;
        }
        match sink.write(&line) {
            Ok(()) => reported = dropped,
            Err(error) => {
                shared.dropped.fetch_add(1, Ordering::Relaxed);
                tracing::error!(%error, "cannot write the audit log");
            }
        }
    }
}

#[derive(Debug)]
enum Sink {
    Stdout,
    File(PathBuf, File),
}

impl Sink {
    fn write(&mut self, line: &str) -> io::Result<()> {
        let Self::File(path, file) = self else {
            return io::stdout().write_all(line.as_bytes());
        };
        let open = file.metadata()?;
        // Another program, such as logrotate, may have renamed the file.
        if !fs::metadata(&*path).is_ok_and(|named| named.ino() == open.ino()) {
            *file = open_file(path)?;
        } else if open.len() >= FILE_BYTES_MAX {
            rotate(path)?;
            *file = open_file(path)?;
        }
        file.write_all(line.as_bytes())
    }
}

fn open_file(path: &Path) -> io::Result<File> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    let mut options = OpenOptions::new();
    options.create(true).append(true).mode(0o600).open(path)
}

/// Renames `<path>` to `<path>.1`, that file to `<path>.2`, and so on. The oldest file is replaced.
fn rotate(path: &Path) -> io::Result<()> {
    let numbered = |number: usize| path.with_added_extension(number.to_string());
    for number in (1..OLD_FILES_MAX).rev() {
        if numbered(number).exists() {
            fs::rename(numbered(number), numbered(number + 1))?;
        }
    }
    fs::rename(path, numbered(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_cannot_forge_a_line() {
        let name = "eve\"}\n{\"event\":\"login\"}\r\u{1b}[2J\u{85}\u{2028}\u{202e}\u{7f}🦀";
        let fields = json!({ "user": name, "client_id": null });
        let line = format_line(SystemTime::UNIX_EPOCH, "broker-1", "login_failed", fields);
        let text = line.strip_suffix('\n').unwrap();
        assert!(text.bytes().all(|byte| (b' '..=b'~').contains(&byte)));
        let expected = json!({
            "time": "1970-01-01T00:00:00.000Z",
            "node": "broker-1",
            "event": "login_failed",
            "user": name,
        });
        assert_eq!(serde_json::from_str::<Value>(text).unwrap(), expected);
    }

    #[test]
    fn full_file_is_rotated_and_a_renamed_file_is_reopened() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("audit.log");
        let log = AuditLog::open(&AuditDestination::File(path.clone()), "broker-1").unwrap();
        let lines_after_event = || {
            log.record("login", json!({}));
            log.flush();
            fs::read_to_string(&path).unwrap().lines().count()
        };
        assert_eq!([lines_after_event(), lines_after_event()], [1, 2]);
        fs::rename(&path, directory.path().join("archived")).unwrap();
        assert_eq!(lines_after_event(), 1);
        open_file(&path).unwrap().set_len(FILE_BYTES_MAX).unwrap();
        assert_eq!(lines_after_event(), 1);
        let rotated = fs::metadata(directory.path().join("audit.log.1")).unwrap();
        assert_eq!(rotated.len(), FILE_BYTES_MAX);
        assert_eq!(log.dropped(), 0);
    }

    #[test]
    fn flood_of_denials_leaves_room_for_changes() {
        let (sender, _unwritten) = mpsc::channel();
        let shared = Arc::new(Shared {
            node: "broker-1".to_owned(),
            queued_bytes: AtomicUsize::new(QUEUED_BYTES_MAX),
            dropped: AtomicU64::new(0),
        });
        let queue = Some((sender, shared));
        let log = AuditLog { queue };
        for (event, dropped) in [("denied", 0), ("denied", 1), ("change", 1)] {
            log.record(event, json!({}));
            assert_eq!(log.dropped(), dropped, "{event}");
        }
    }
}
