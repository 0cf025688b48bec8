//! The owner's part in a mirror: who may write to a mirrored partition, and the truncation of a former
//! source (ADR 0057).

use std::sync::Arc;

use trimaran_commit_log::TruncateError;
use trimaran_metadata::record::{MirrorCut, MirrorPhase};
use trimaran_replication::leader::Outcome;
use trimaran_types::KafkaError;
use trimaran_types::replica::AppendResponse;

use super::Owner;
use crate::partition::append_request::AppendOrigin;
use crate::partition::error::{PartitionError, append_rejected};
use crate::partition::mailbox::AppendRequest;
use crate::partition::role::{Replication, Role};

impl Owner {
    /// Responds to an append that a mirrored partition must not write, and returns any other.
    pub(super) fn screen_for_mirror(&self, request: AppendRequest) -> Option<AppendRequest> {
        let (Some(phase), Role::Leader(leader)) = (self.settings.mirror, self.replication.role())
        else {
            return Some(request);
        };
        let result = match request.origin {
            AppendOrigin::Mirror { .. } | AppendOrigin::Restore(_) => return Some(request),
            // A transaction from before a reversal is ended by the source's marker, or is truncated.
            // Its coordinator would retry a rejection for ever.
            AppendOrigin::Coordinator(_) => Ok(AppendResponse {
                base_offset: None,
                log_append_time: None,
                leader_epoch: leader.leader_epoch(),
                is_duplicate: false,
            }),
            _ => Err(self.read_only_error(phase)),
        };
        let _ = request.reply.send(result);
        None
    }

    /// Returns the error for a client's write. It is retriable while the topic becomes writable,
    /// because other brokers may already report that it is.
    pub(super) fn read_only_error(&self, phase: MirrorPhase) -> PartitionError {
        let partition = Arc::clone(&self.context.name);
        if phase.is_ending() {
            let error = KafkaError::NotLeaderOrFollower;
            return append_rejected(&partition, error, Outcome::NothingWritten);
        }
        PartitionError::Mirrored { partition }
    }

    /// Returns whether the log still has records from before the reversal that `cut` removes.
    pub(super) fn needs_cut(&self, cut: MirrorCut, phase: Option<MirrorPhase>) -> bool {
        // An empty log may have no epochs. In a writable topic, its offsets must not go back.
        let may_be_old = phase.is_some() || self.log.log_start() < self.log.log_end();
        may_be_old
            && self.log.log_end() > cut.offset
            && self.log.latest_epoch() < Some(cut.leader_epoch)
    }

    /// Ends the current role and truncates the log, committed records included. The leader has saved
    /// them in another topic, or the source has them. Returns `false` if the replica has failed.
    pub(super) fn apply_cut(&mut self, cut: MirrorCut) -> bool {
        tracing::info!(
            partition = %self.context.name, to = %cut.offset, log_end = %self.log.log_end(),
            "truncating a mirrored log for a reversal, a second copy or a failover"
        );
        let high_watermark = self.replication.high_watermark();
        self.end_role(KafkaError::NotLeaderOrFollower);
        if let Err(error) = self.truncate_for_reversal(cut) {
            self.fail(&error.to_string());
            return false;
        }
        let (log_start, log_end) = (self.log.log_start(), self.log.log_end());
        self.following.durable_start_mut().on_truncate(log_start);
        self.replication = Replication::new(high_watermark.clamp(log_start, log_end));
        self.publish_truncation();
        true
    }

    fn truncate_for_reversal(&mut self, cut: MirrorCut) -> Result<(), TruncateError> {
        let log_start = self.log.log_start();
        self.log.truncate_to(cut.offset.max(log_start))?;
        if cut.offset <= log_start {
            self.log.truncate_fully_and_start_at(cut.offset)?;
        }
        Ok(())
    }
}
