//! [`Progress`]: shows start-up progress on standard error, as spinners on a terminal.
//! Without a terminal it prints one line per change, and only if the start is slow.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::node_name::DevNodeName;
use super::node_view::{NodeState, NodeView};

/// Without a terminal, a start that finishes within this time prints no progress.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

/// Shows the start-up progress of the nodes, and clears it when dropped.
#[derive(Debug)]
pub(super) struct Progress {
    started: Instant,
    bars: MultiProgress,
    by_node: BTreeMap<DevNodeName, ProgressBar>,
    last_shown: BTreeMap<DevNodeName, String>,
}

impl Progress {
    pub(super) fn start() -> Self {
        let bars = MultiProgress::with_draw_target(ProgressDrawTarget::stderr());
        Self {
            started: Instant::now(),
            bars,
            by_node: BTreeMap::new(),
            last_shown: BTreeMap::new(),
        }
    }

    /// Shows state changes, skipping nodes that were already ready at the first call.
    pub(super) fn show(&mut self, views: &[NodeView]) {
        if self.bars.is_hidden() && self.started.elapsed() < QUIET_PERIOD {
            return;
        }
        let is_first = self.last_shown.is_empty();
        for view in views {
            let text = text(view);
            let was_ready = is_first && view.state == NodeState::Ready;
            if was_ready || self.last_shown.get(&view.node) == Some(&text) {
                self.last_shown.insert(view.node, text);
                continue;
            }
            if self.bars.is_hidden() {
                // Progress output is optional, so write errors are ignored.
                let _ = writeln!(std::io::stderr(), "{:<14}{text}", view.node.to_string());
            } else {
                self.bar(view).set_message(text.clone());
                if view.state == NodeState::Ready {
                    self.bar(view).finish();
                }
            }
            self.last_shown.insert(view.node, text);
        }
    }

    fn bar(&mut self, view: &NodeView) -> &ProgressBar {
        let bars = &self.bars;
        self.by_node.entry(view.node).or_insert_with(|| {
            let bar = bars.add(ProgressBar::new_spinner());
            if let Ok(style) = ProgressStyle::with_template("{spinner} {prefix:<14}{msg}") {
                bar.set_style(style);
            }
            bar.set_prefix(view.node.to_string());
            bar.enable_steady_tick(Duration::from_millis(100));
            bar
        })
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        // Clear the spinners for the output that follows. This fails harmlessly if the terminal is
        // closed.
        let _ = self.bars.clear();
    }
}

fn text(view: &NodeView) -> String {
    match (&view.detail, view.state) {
        (Some(detail), state) => format!("{}: {detail}", state.text()),
        (None, state) => state.text().to_owned(),
    }
}
