//! Reads and writes a [`History`] as JSON lines, so that clients in any language can record one.

use std::io::{BufRead, BufReader, BufWriter, Read, Write};

use anyhow::{Context as _, Result};

use super::{Event, History};

impl History {
    /// Writes one JSON object for each entry.
    pub fn write_json_lines(&self, output: impl Write) -> Result<()> {
        let mut output = BufWriter::new(output);
        for event in self.events() {
            serde_json::to_writer(&mut output, &event)?;
            output.write_all(b"\n")?;
        }
        Ok(output.flush()?)
    }

    /// Reads a history that has one JSON object on each line.
    pub fn read_json_lines(input: impl Read) -> Result<Self> {
        let mut history = Self::default();
        history.append_json_lines(input)?;
        Ok(history)
    }

    /// Adds the entries of `input`. Ignores an incomplete last line, which a killed client leaves.
    pub fn append_json_lines(&mut self, input: impl Read) -> Result<()> {
        let mut input = BufReader::new(input);
        let mut line = Vec::new();
        let mut number = 0_u64;
        while input.read_until(b'\n', &mut line)? > 0 {
            number += 1;
            match serde_json::from_slice::<Event>(&line) {
                Ok(event) => self.push(event),
                Err(_) if line.trim_ascii().is_empty() => {}
                Err(error) if error.is_eof() && !line.ends_with(b"\n") => {}
                Err(error) => {
                    return Err(error).context(format!("line {number} is not a history event"));
                }
            }
            line.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use trimaran_types::Offset;

    use super::*;

    const LINES: &str = r#"{"type":"topic","topic":"a","compacted":true,"retention":5000}
{"type":"topic","topic":"b"}
{"type":"produce","topic":"a","partition":0,"value":{"producer":1,"sequence":7},"invoked":1000,"completed":2500,"outcome":{"acked":41},"idempotence":"sequenced","transaction":9}

{"type":"read","topic":"a","partition":0,"consumer":2,"from":41,"completed":3000,"records":[{"offset":41,"key":3,"tombstone":true}]}
{"type":"transaction","id":9,"instance":1,"invoked":1,"completed":2,"outcome":"committed"}
{"type":"admin_write","resource":"topic/a","value":null,"invoked":1,"completed":2,"outcome":"acked"}
{"type":"invalid_request","defect":"over_limit","request":"2 GiB","outcome":{"rejected":"413"}}
"#;

    #[test]
    fn history_round_trips_through_json_lines() {
        let history = History::read_json_lines(LINES.as_bytes()).unwrap();
        assert_eq!(history.event_count(), 7);
        assert_eq!(history.topics[0].retention, Some(Duration::from_millis(5)));
        assert_eq!(history.attempts[0].completed, Duration::from_micros(2500));
        assert_eq!(history.attempts[0].acked_offset(), Some(Offset(41)));
        let mut written = Vec::new();
        history.write_json_lines(&mut written).unwrap();
        let reread = History::read_json_lines(written.as_slice()).unwrap();
        assert_eq!(reread, history);
    }

    #[test]
    fn only_the_last_line_may_be_incomplete() {
        let cut = format!("{LINES}{{\"type\":\"top");
        let history = History::read_json_lines(cut.as_bytes()).unwrap();
        assert_eq!(history.event_count(), 7);
        let error = History::read_json_lines(format!("{cut}\n").as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), "line 9 is not a history event");
    }

    #[test]
    fn misspelt_field_is_an_error() {
        let line = r#"{"type":"topic","topic":"a","compact":true}"#;
        let error = History::read_json_lines(line.as_bytes()).unwrap_err();
        assert!(format!("{error:#}").contains("unknown field `compact`"));
    }
}
