//! Reconstructs the producer positions at the end of a plan.
//!
//! Records beyond the plan can still be lost, to a power failure or to truncation by a new leader.
//! A producer's last batch below the plan's end then becomes its latest again, and is the only
//! source of its sequence numbers for recovery or a new follower (invariant P-ONCE). That batch is
//! therefore retained until a plan includes a later batch of the same producer.

use trimaran_types::Offset;

use super::pass::PassContext;
use super::{CleanControl, CleanError};
use crate::log::ProducerReplay;
use crate::log::shared::SegmentView;
use crate::segment::producers::{ProducerPosition, ProducerStates, load_snapshot};

/// Returns every producer's position at the end of the plan. Returns nothing if no live producer
/// has written beyond the plan, because the current positions then suffice.
///
/// Uses the producer snapshot at the end of the plan. If that is missing or corrupt, replays the
/// batches from an earlier snapshot, or from the start of the plan.
pub(super) fn producers_at_end(
    context: &PassContext<'_>,
    live: &[ProducerPosition],
    sources: &[SegmentView],
    control: &mut dyn CleanControl,
) -> Result<Vec<ProducerPosition>, CleanError> {
    let end = context.plan.end_offset;
    let is_within =
        |producer: &ProducerPosition| producer.last_offset.is_some_and(|last| last < end);
    if live.iter().all(is_within) {
        return Ok(Vec::new());
    }
    if let Some(states) = snapshot(context, end)? {
        return Ok(states.positions());
    }
    let mut states = ProducerStates::default();
    let mut first = 0;
    for (at, source) in sources.iter().enumerate().skip(1).rev() {
        if let Some(loaded) = snapshot(context, source.base)? {
            (states, first) = (loaded, at);
            break;
        }
    }
    for source in &sources[first..] {
        let replay = ProducerReplay {
            disk: context.shared.context.disk.as_ref(),
            dir: &context.shared.dir,
            segments: &[(source.base, source.bytes)],
            first_batch: None,
            verified_from: Offset(i64::MAX),
            gaps_allowed: context.shared.gaps_allowed(),
        };
        replay.run(source.base, end, &mut states, &mut |_, _| {})?;
        context.throttle(source.bytes, control)?;
    }
    Ok(states.positions())
}

fn snapshot(context: &PassContext<'_>, end: Offset) -> Result<Option<ProducerStates>, CleanError> {
    let dir = &context.shared.dir;
    load_snapshot(context.shared.context.disk.as_ref(), dir, end).map_err(|source| {
        CleanError::Read {
            path: dir.to_path_buf(),
            source,
        }
    })
}
