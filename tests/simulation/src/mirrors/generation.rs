//! [`Generation`]: the clients of the application for the time that it stays on one cluster.

use std::cell::RefCell;

use tokio::sync::oneshot;
use trimaran_tests::history::{History, Recorder};

use super::{Outcome, Site};
use crate::runtime::{Machine, Violation};
use crate::scenario::{Stage, wait_for_clients};
use crate::seed::Results;
use crate::workloads::{Plan, Workloads};

/// More ids than one generation uses.
const IDS_PER_GENERATION: u32 = 1_000_000;

pub(super) struct Generation {
    pub(super) workloads: Workloads,
    recorder: Recorder,
    machine: &'static Machine,
    /// Signals the end of all clients. It is `None` once they have stopped.
    has_ended: RefCell<Option<Stage>>,
}

impl Generation {
    /// Creates the topics that `site` lacks, and starts new clients there.
    pub(super) async fn start(site: &Site, recorder: Recorder, results: &Results) -> Outcome<Self> {
        let plan = Plan {
            first_id: results.workloads.borrow().len() as u32 * IDS_PER_GENERATION,
            ..site.plan.clone()
        };
        let workloads = Workloads::new(plan, recorder.clone());
        results.workloads.borrow_mut().push(workloads.clone());
        let created = workloads.create_topics().await;
        created.map_err(|error| Violation::new("cluster-starts", format!("{error:#}")))?;
        let (ended, has_ended) = oneshot::channel();
        let clients = workloads.clone();
        site.cluster.clients.start(async move {
            if let Err(error) = Box::pin(clients.run()).await {
                Violation::new("valid-responses", format!("{error:#}")).report();
            }
            let _ = ended.send(Ok(()));
        });
        Ok(Self {
            workloads,
            recorder,
            machine: site.cluster.clients,
            has_ended: RefCell::new(Some(has_ended)),
        })
    }

    pub(super) fn history(&self) -> History {
        self.recorder.history()
    }

    /// Lets each client finish its current request, unless the clients have already stopped.
    pub(super) async fn stop(&self) -> Outcome {
        if let Some(has_ended) = self.has_ended.take() {
            self.workloads.stop();
            wait_for_clients(has_ended).await?;
            self.machine.kill();
        }
        Ok(())
    }

    /// Ends the clients at once. Their transactions stay open, and their last requests are not recorded.
    pub(super) fn kill(&self) {
        if self.has_ended.take().is_some() {
            self.machine.kill();
        }
    }

    /// Ends all transactions of the stopped clients, and records the final state of their cluster.
    pub(super) async fn read_back(&self) -> Outcome {
        self.workloads.read_back().await.map_err(unavailable)
    }

    /// Records the final state of the topics in the cluster that mirrors them.
    pub(super) async fn read_mirror(&self, mirror: &Site) -> Outcome {
        let reader = Workloads::new(mirror.plan.clone(), self.recorder.clone());
        reader.read_topics().await.map_err(unavailable)
    }
}

pub(super) fn unavailable(error: anyhow::Error) -> Violation {
    Violation::new("cluster-recovers", format!("{error:#}"))
}
