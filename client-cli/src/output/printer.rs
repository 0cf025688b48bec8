//! [`Printer`] writes to standard output. A closed pipe ends the command silently.

use std::fs::File;
use std::io::{BufWriter, Stdout, Write};
use std::os::fd::AsFd as _;

use serde::Serialize;

use super::OutputFormat;
use crate::failure::{Failure, Result};

/// Writes results. Buffered: call [`Printer::flush`] whenever the reader should see them.
#[derive(Debug)]
pub(crate) struct Printer<W: Write = BufWriter<Stdout>> {
    format: OutputFormat,
    out: W,
}

impl Printer {
    /// Creates a printer for standard output.
    pub(crate) fn to_stdout(format: OutputFormat) -> Self {
        Self {
            format,
            out: BufWriter::new(std::io::stdout()),
        }
    }
}

impl Printer<Vec<u8>> {
    /// Removes and returns what has been written.
    pub(crate) fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.out)
    }
}

impl<W: Write> Printer<W> {
    pub(crate) fn new(format: OutputFormat, out: W) -> Self {
        Self { format, out }
    }

    /// Returns the output format.
    pub(crate) fn format(&self) -> OutputFormat {
        self.format
    }

    /// Writes one line of text.
    pub(crate) fn line(&mut self, text: &str) -> Result {
        self.raw(text.as_bytes())?;
        self.raw(b"\n")
    }

    /// Writes bytes unchanged.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> Result {
        self.out
            .write_all(bytes)
            .map_err(|error| write_failure(&error))
    }

    /// Writes a value as pretty-printed JSON.
    pub(crate) fn json<T: Serialize>(&mut self, value: &T) -> Result {
        let text = serde_json::to_string_pretty(value)
            .map_err(|error| Failure::failed(format!("cannot write JSON: {error}")))?;
        self.line(&text)
    }

    /// Writes a value as one line of JSON.
    pub(crate) fn json_line<T: Serialize>(&mut self, value: &T) -> Result {
        let text = serde_json::to_string(value)
            .map_err(|error| Failure::failed(format!("cannot write JSON: {error}")))?;
        self.line(&text)
    }

    /// Flushes the buffered output.
    pub(crate) fn flush(&mut self) -> Result {
        self.out.flush().map_err(|error| write_failure(&error))
    }

    /// Writes a result in the selected format and flushes it. `text` renders the table format.
    pub(crate) fn result<T: Serialize>(
        &mut self,
        value: &T,
        text: impl FnOnce(&T) -> String,
    ) -> Result {
        match self.format {
            OutputFormat::Table => self.line(&text(value))?,
            OutputFormat::Json => self.json(value)?,
        }
        self.flush()
    }
}

/// Writes to standard output on another thread, so that a slow reader does not block the caller's other work.
/// The process can exit while the write is blocked, because it does not hold the lock of standard output.
pub(crate) async fn write_in_background(bytes: Vec<u8>) -> Result {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || {
        let output = std::io::stdout().as_fd().try_clone_to_owned();
        sender.send(output.and_then(|output| File::from(output).write_all(&bytes)))
    });
    let result = receiver
        .await
        .unwrap_or_else(|error| Err(std::io::Error::other(error)));
    result.map_err(|error| write_failure(&error))
}

fn write_failure(error: &std::io::Error) -> Failure {
    if error.kind() == std::io::ErrorKind::BrokenPipe {
        Failure::output_closed()
    } else {
        Failure::failed(format!("cannot write the output: {error}"))
    }
}

/// Prints a human-readable notice to standard error.
pub(crate) fn notice(text: &str) {
    // Ignore the error if standard error is closed.
    let _ = writeln!(std::io::stderr(), "{text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Closed;

    impl Write for Closed {
        fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
            Err(std::io::ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn broken_pipe_is_reported_as_output_closed() {
        let mut printer = Printer::new(OutputFormat::Table, Closed);
        assert_eq!(printer.line("x"), Err(Failure::output_closed()));
    }

    #[test]
    fn result_is_written_in_the_selected_format() {
        let mut printer = Printer::new(OutputFormat::Json, Vec::new());
        printer
            .result(&[1, 2], |_| unreachable!("JSON output was requested"))
            .unwrap();
        assert_eq!(printer.out, b"[\n  1,\n  2\n]\n");
        let mut printer = Printer::new(OutputFormat::Table, Vec::new());
        printer
            .result(&[1, 2], |numbers| format!("{} numbers", numbers.len()))
            .unwrap();
        assert_eq!(printer.out, b"2 numbers\n");
    }
}
