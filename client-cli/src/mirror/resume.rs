//! `trimaran mirror resume`: lets a paused, stopped or rehearsed mirror follow its source again.

use clap::Args;
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{MirrorState, MirrorStatus, ResumeMirrorRequest};

use super::{Change, SOURCE_TIMEOUT, format_outcome};
use crate::confirmation::require_confirmation;
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{Printer, Report};

/// Arguments of `trimaran mirror resume`.
#[derive(Debug, Args)]
pub(crate) struct ResumeArguments {
    #[command(flatten)]
    change: Change,
    /// Let stopped partitions continue after the records that can no longer be copied.
    #[arg(long)]
    accept_loss: bool,
    /// Let a standby follow a source that has lost metadata, and delete the users, ACLs and schemas that the source lacks.
    #[arg(long)]
    accept_history: bool,
    /// After a drill: make the writable topics follow the source again. What was written here is saved to the topic
    /// TOPIC.diverged-TIME.
    #[arg(long)]
    rejoin: bool,
}

impl ResumeArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let Change {
            mirror,
            filter,
            yes,
        } = &self.change;
        let action = format!("resume mirror '{}'", mirror.name);
        if self.accept_history {
            let effect = "this cluster deletes the users, ACLs, quotas, schemas and group offsets that the source lacks";
            require_confirmation(*yes, &action, effect)?;
        }
        let request = ResumeMirrorRequest {
            topics: filter.patterns(),
            accept_loss: self.accept_loss,
            accept_history: self.accept_history,
            rejoin: self.rejoin,
        };
        let path = mirror.path(paths::MIRROR_RESUME);
        if !self.rejoin {
            let status = connection
                .send_mutation(Method::POST, &path, Some(&request))
                .await?;
            return printer.result(&status, |it| format_outcome(it, "resumed"));
        }
        let effect = "the topics become read-only, the records that were written here move to other topics, and a \
            standby gets the source's users, ACLs and schemas again";
        require_confirmation(*yes, &action, effect)?;
        let status: MirrorStatus = connection
            .post_at_most_once(&path, &request, SOURCE_TIMEOUT)
            .await?;
        let status = mirror
            .wait_while(MirrorState::Reversing, &status.topics, connection)
            .await?;
        printer.result(&status, |status| {
            let mut report = Report::default();
            report.paragraph(format_outcome(status, "resumed"));
            report.topic_notes(&status.topics);
            report.finish()
        })
    }
}
