//! Counts each machine's log events, and prints those that `--log` selects with the simulated time
//! and the machine's name. Printing changes nothing that the nodes can observe.

use std::fmt::{Debug, Write as _};

use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::Targets;

use super::{Machine, elapsed};

pub(super) fn install(printed: Targets) {
    tracing::subscriber::set_global_default(Log { printed })
        .expect("the simulator installs the only subscriber");
}

/// A subscriber that ignores spans.
struct Log {
    printed: Targets,
}

impl Log {
    fn is_printed(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        target != "turmoil" && self.printed.would_enable(target, metadata.level())
    }
}

fn is_counted(metadata: &Metadata<'_>) -> bool {
    *metadata.level() <= Level::INFO && metadata.target().starts_with("trimaran")
}

impl Subscriber for Log {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && (is_counted(metadata) || self.is_printed(metadata))
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        if let Some(machine) = Machine::current().filter(|_| is_counted(metadata)) {
            machine.update_usage(|usage| usage.log_lines += 1);
        }
        if !self.is_printed(metadata) {
            return;
        }
        let mut line = format!(
            "{:9.3} {:<12} {:<5} {}:",
            elapsed().as_secs_f64(),
            Machine::current_name(),
            metadata.level().as_str(),
            metadata.target()
        );
        event.record(&mut |field: &Field, value: &dyn Debug| {
            // Writing to a string cannot fail.
            let _ = match field.name() {
                "message" => write!(line, " {value:?}"),
                name => write!(line, " {name}={value:?}"),
            };
        });
        eprintln!("{line}");
    }

    fn new_span(&self, _span: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _span: &Id, _values: &Record<'_>) {}

    fn record_follows_from(&self, _span: &Id, _follows: &Id) {}

    fn enter(&self, _span: &Id) {}

    fn exit(&self, _span: &Id) {}
}
