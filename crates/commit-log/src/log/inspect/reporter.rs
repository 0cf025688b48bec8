//! [`Reporter`] passes inspection events to the caller, which can stop the inspection.

use std::io;
use std::ops::ControlFlow;

use super::{Checkpointed, Finding, InspectEvent, OnInspectEvent, Severity};

/// Why an inspection ends early.
pub(super) enum InspectStop {
    /// The caller stopped the inspection.
    ByCaller,
    /// An I/O error occurred.
    Io(io::Error),
}

impl From<io::Error> for InspectStop {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Reports the events of one log and tracks the highest severity.
pub(super) struct Reporter<'a, 'f> {
    pub(super) on_event: &'a mut OnInspectEvent<'f>,
    pub(super) checkpointed: &'a Checkpointed,
    pub(super) worst: Option<Severity>,
    /// Whether the current segment is below the log start offset. An interrupted deletion can leave
    /// it in any state, and recovery ignores it.
    pub(super) is_deleted: bool,
}

impl Reporter<'_, '_> {
    pub(super) fn emit(&mut self, emit: &InspectEvent<'_>) -> Result<(), InspectStop> {
        match (self.on_event)(emit) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(InspectStop::ByCaller),
        }
    }

    pub(super) fn report(&mut self, mut finding: Finding) -> Result<(), InspectStop> {
        finding.severity = if self.is_deleted {
            Severity::Note
        } else {
            self.checkpointed.severity_of(&finding)
        };
        self.worst = self.worst.max(Some(finding.severity));
        self.emit(&InspectEvent::Finding(&finding))
    }
}
