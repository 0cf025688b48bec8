//! [`Progress`]: a progress indicator on standard error, shown only on a terminal.

use std::fmt::Write;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};

use super::summary::Summary;
use crate::output::notice;

/// The progress indicator. It is hidden if standard error is not a terminal.
#[derive(Debug)]
pub(super) struct Progress(ProgressBar);

/// Writes the rate in whole records per second.
fn rate(state: &ProgressState, line: &mut dyn Write) {
    // A failure to draw the progress line is harmless.
    let _ = write!(line, "{:.0}/s", state.per_sec());
}

impl Progress {
    pub(super) fn start() -> Self {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}  {rate}  {elapsed}") {
            bar.set_style(style.with_key("rate", rate));
        }
        if !bar.is_hidden() {
            bar.enable_steady_tick(Duration::from_millis(100));
        }
        Self(bar)
    }

    pub(super) fn show(&self, summary: &Summary) {
        self.0.set_position(summary.acknowledged());
        self.0.set_message(format!(
            "{} sent, {} acknowledged",
            summary.sent(),
            summary.acknowledged()
        ));
    }

    /// Prints a permanent line above the progress indicator.
    pub(super) fn print_notice(&self, text: &str) {
        self.0.suspend(|| notice(text));
    }

    pub(super) fn clear(&self) {
        self.0.finish_and_clear();
    }
}
