//! Reports what has gone wrong for a group's HTTP workers, in its description and in `health`.

use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::groups::http_consumers::incidents::{
    CountIncidents, Incident, IncidentCounts, ListIncidents,
};
use trimaran_coordinator::GroupId;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use super::GroupOps;
use crate::forwarding::GroupOperation;
use crate::security::Access;
use crate::{OpResult, RequestContext};

/// The most incidents that a broker lists. The last one counts the others.
const LISTED_MAX: usize = 20;
const HEALTH_TIMEOUT: Duration = Duration::from_secs(1);

impl GroupOps {
    /// Counts the expired leases and the skipped offsets of a group. It needs Describe on the group.
    ///
    /// # Errors
    /// Fails if the group's coordinator is unavailable.
    pub async fn count_incidents(
        &self,
        context: &RequestContext,
        group: &GroupId,
    ) -> OpResult<IncidentCounts> {
        let operation = CountIncidents {
            group: group.clone(),
        };
        match self
            .forwarder
            .run_at_coordinator(self, context, &operation)
            .await
        {
            // A coordinator of an earlier release has counted nothing.
            Err(error) if error.code == KafkaError::UnsupportedVersion => {
                Ok(IncidentCounts::default())
            }
            result => result,
        }
    }

    /// Reports the recent incidents of the groups that this broker coordinates.
    pub(crate) async fn incident_problems(&self) -> Vec<Problem> {
        let coordinators = self.group_coordinators.all_local();
        let queries = coordinators.iter().map(|coordinator| {
            tokio::time::timeout(HEALTH_TIMEOUT, coordinator.send(ListIncidents))
        });
        // A coordinator that does not respond is reported as a problem of its own.
        let responses = join_all(queries)
            .await
            .into_iter()
            .filter_map(|result| result.ok()?.ok());
        let incidents: Vec<_> = responses.flatten().collect();
        let unlisted = incidents.len().saturating_sub(LISTED_MAX);
        let mut problems: Vec<_> = incidents
            .iter()
            .take(LISTED_MAX)
            .map(|(group, incident)| explain(group, incident))
            .collect();
        if let Some(last) = problems.last_mut().filter(|_| unlisted > 0) {
            last.summary += &format!("; {unlisted} more such problems are not listed");
        }
        problems
    }
}

impl GroupOperation for CountIncidents {
    const NAME: &'static str = "count-incidents";
    type Subject = GroupOps;
    type Output = IncidentCounts;

    fn group(&self) -> &GroupId {
        &self.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        access.require(Operation::Describe, Resource::group(self.group.as_str()))
    }

    async fn run(
        &self,
        _ops: &GroupOps,
        _context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<IncidentCounts> {
        Ok(coordinator.send(self.clone()).await?)
    }
}

/// The cause lies in the application, so the cluster still counts as healthy.
fn explain(group: &GroupId, incident: &Incident) -> Problem {
    let (summary, cause, remedy) = match incident {
        Incident::RepeatedWork {
            partition,
            count,
            timeout_ms,
        } => (
            "keeps repeating the same records",
            format!(
                "its HTTP workers have not finished them within {timeout_ms} ms, {count} times in a row in {partition}"
            ),
            "request fewer records at a time, or raise lease_ms; for a REST Proxy consumer, raise \
             consumer.instance.timeout.ms and max.poll.interval.ms. Also check whether the workers crash",
        ),
        Incident::SkippedRecords { partition, offsets } => (
            "has skipped deleted records",
            format!(
                "the records of {partition} from offset {} up to {} were deleted before a REST Proxy consumer read them",
                offsets.start, offsets.end
            ),
            "add workers or raise the topic's retention; under /v1/groups, a worker gets an error instead",
        ),
        Incident::IgnoredSettings { instance, settings } => (
            "has a consumer without its requested settings",
            format!(
                "the creation of {:?} was repeated with another {}, but it existed already",
                shortened(instance),
                settings.join(", ")
            ),
            "delete that consumer, and create it again",
        ),
    };
    Problem {
        kind: kinds::HTTP_GROUP.to_owned(),
        severity: Severity::Note,
        summary: format!("the group {:?} {summary}", shortened(group.as_str())),
        cause,
        remedy: remedy.to_owned(),
        partitions: 0,
    }
}

fn shortened(name: &str) -> String {
    name.chars().take(200).collect()
}
