//! The health of the cluster, and explanations of the quorum, brokers, partitions and reassignments.
//!
//! The rules are in the `trimaran-diagnosis` crate; this module gathers their facts. A diagnosis
//! matters most while nodes are down, so a source that fails or hangs never fails the operation.
//! Each step has its own short timeout instead of the context's deadline, so that a hung node cannot
//! use up the time of the later steps.

mod controller_views;
mod membership;
mod problems;
pub mod support;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::wall_clock;
use trimaran_diagnosis::{
    ClusterFacts, CopyProgress, Diagnosis, DiskReport, Explanation, ProcessManager, Subject,
    UnknownSubject, Verdict, add_possible_losses,
};
use trimaran_metadata::MetadataImage;
use trimaran_security::acl::Operation;
use trimaran_types::{BrokerId, KafkaError, TopicPartition};

use self::controller_views::ControllerViews;
use crate::cluster::{ClusterOps, ControllerView, ViewRequest};
use crate::controllers::Controllers;
use crate::metadata::BrokerMetadata;
use crate::security::Authorizer;
use crate::status::StatusOps;
use crate::{OpError, OpResult, Reason, RequestContext};

/// The timeout is short, because an unresponsive broker is diagnosed from its missing heartbeats.
const DISK_REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for searching the whole retained metadata log.
const LOG_SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Returns the program that probably runs this broker.
pub fn local_process_manager() -> ProcessManager {
    let deployment = trimaran_config::Deployment::detect();
    ProcessManager::from_name(deployment.process_manager()).unwrap_or_default()
}

/// The diagnoses of the cluster's health.
#[derive(Debug, Clone)]
pub struct DiagnosisOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) cluster: Arc<ClusterOps>,
    pub(crate) peers: PeerClient,
    pub(crate) status: Arc<StatusOps>,
}

impl DiagnosisOps {
    /// Returns the health of the cluster.
    ///
    /// # Errors
    /// Fails without Describe on the cluster.
    pub async fn health(
        &self,
        context: &RequestContext,
        process_manager: ProcessManager,
    ) -> OpResult<Diagnosis<Verdict>> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let (facts, is_partial) = self.gather_facts(context, process_manager).await;
        let report = Verdict::from_facts(&facts);
        Ok(Diagnosis { report, is_partial })
    }

    /// Explains the state of `subject`.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, or if the broker or the partition does not exist.
    pub async fn explain(
        &self,
        context: &RequestContext,
        subject: &Subject,
        process_manager: ProcessManager,
    ) -> OpResult<Diagnosis<Explanation>> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let ((facts, mut is_partial), progress) = tokio::join!(
            self.gather_facts(context, process_manager),
            self.copy_progress(context, subject)
        );
        let explanation = trimaran_diagnosis::explain(&facts, subject, progress);
        let mut report = explanation.map_err(|unknown| not_found(&facts, &unknown))?;
        if let Subject::Partition(name) = subject
            && facts.quorum.is_ok()
        {
            let search = self.search_for_losses(context, &facts, name, &mut report);
            is_partial |= !matches!(timeout(LOG_SEARCH_TIMEOUT, search).await, Ok(Ok(())));
        }
        Ok(Diagnosis { report, is_partial })
    }

    /// Returns the facts, and whether they lack anything that an active controller provides.
    async fn gather_facts(
        &self,
        context: &RequestContext,
        process_manager: ProcessManager,
    ) -> (ClusterFacts, bool) {
        let views = Box::pin(self.best_controller_views(context)).await;
        let is_partial = !views.is_complete();
        let ControllerViews {
            quorum,
            brokers,
            features,
            image,
        } = views;
        let image = image.unwrap_or_else(|| MetadataImage::clone(&self.metadata.image()));
        let (disks, mut problems, of_inactive) = tokio::join!(
            self.disk_reports(&image),
            self.problems_of_active_brokers(&image),
            self.problems_of_inactive_brokers(&image)
        );
        problems.extend(of_inactive);
        let facts = ClusterFacts {
            image,
            brokers: brokers.unwrap_or_default(),
            quorum,
            features,
            disks,
            problems,
            now: wall_clock::now(),
            process_manager,
        };
        (facts, is_partial)
    }

    /// Returns the report of every active broker that is ready and responds.
    async fn disk_reports(&self, image: &MetadataImage) -> BTreeMap<BrokerId, DiskReport> {
        let in_service = image.brokers.iter().filter(|broker| broker.is_active());
        let reports = in_service.map(|broker| async move {
            let id = broker.broker_id;
            if id == self.metadata.broker_id() {
                let readiness = self.status.readiness_report();
                return readiness.is_ready().then(|| (id, readiness.disk_report()));
            }
            let request = Request::get(paths::READYZ).timeout(DISK_REPORT_TIMEOUT);
            let response = self.peers.call(id, &broker.inter_node_address, request);
            Some((id, response.await.ok()?))
        });
        join_all(reports).await.into_iter().flatten().collect()
    }

    /// Measures the progress of `subject` if it is an ongoing reassignment.
    async fn copy_progress(
        &self,
        context: &RequestContext,
        subject: &Subject,
    ) -> Option<CopyProgress> {
        let Subject::Reassignment(name) = subject else {
            return None;
        };
        let mut ongoing = self.cluster.list_visible_reassignments(context);
        ongoing.retain(|it| it.topic == name.topic && it.partition.partition == name.partition);
        self.cluster
            .measure_reassignments(context, &mut ongoing)
            .await;
        let progress = ongoing.pop()?.progress?;
        Some(CopyProgress {
            bytes_total: progress.bytes_total,
            bytes_left: progress.bytes_left,
        })
    }

    /// Adds the partition's elections that may have lost records to its explanation.
    async fn search_for_losses(
        &self,
        context: &RequestContext,
        facts: &ClusterFacts,
        name: &TopicPartition,
        explanation: &mut Explanation,
    ) -> OpResult<()> {
        let mut query = None;
        loop {
            let request = ViewRequest {
                query,
                ..ControllerView::MetadataLog.into()
            };
            let page = self.cluster.read_log_page(context, request).await?;
            let Some(next) = add_possible_losses(facts, name, &page, explanation) else {
                return Ok(());
            };
            query = Some(format!("from={next}"));
        }
    }
}

fn not_found(facts: &ClusterFacts, unknown: &UnknownSubject) -> OpError {
    let (code, reason) = match unknown {
        UnknownSubject::Broker(_) => (KafkaError::BrokerIdNotRegistered, Reason::NotFound),
        UnknownSubject::Partition(name) => {
            let topic = facts.image.topics.by_name(&name.topic);
            let reason = topic.map_or(Reason::UnknownTopic, |_| Reason::UnknownPartition);
            (KafkaError::UnknownTopicOrPartition, reason)
        }
    };
    let error = OpError::new(code, unknown.to_string());
    error.with_reason(reason).with_retriable(false)
}
