//! Progress bars for a known number of steps or bytes. They are drawn only if standard error is a terminal.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Creates a bar that counts steps.
pub(crate) fn progress_bar() -> ProgressBar {
    with_template(None, "{bar:30} {pos}/{len}  {msg}")
}

/// Creates a bar that counts up to `total` bytes, and estimates the remaining time.
pub(crate) fn byte_progress_bar(total: u64) -> ProgressBar {
    let template = "{bar:30} {bytes}/{total_bytes}  {bytes_per_sec}  {eta} left  {msg}";
    with_template(Some(total), template)
}

fn with_template(length: Option<u64>, template: &str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(length, ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar
}
