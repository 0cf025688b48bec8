//! Changes the cluster's feature levels (KIP-584, KIP-778).

use serde_json::json;
use trimaran_api::controller::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use trimaran_api::paths;
use trimaran_api::rest::GroupTypeV3;
use trimaran_kafka_admin::features::disables_queues;
use trimaran_metadata::MetadataVersion;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, MetadataOffset};

use super::ClusterOps;
use crate::{OpError, OpResult, RequestContext};

impl ClusterOps {
    /// Returns the cluster's level, and the end of the metadata in which this broker has read it. It
    /// takes no context, because clients read the features before they authenticate.
    pub fn metadata_version(&self) -> (MetadataVersion, MetadataOffset) {
        let image = self.metadata.image();
        (image.metadata_version(), image.position.next_offset)
    }

    /// Switches the cluster to another `metadata.version`.
    ///
    /// # Errors
    /// Fails without Alter on the cluster. Returns `FEATURE_UPDATE_FAILED` if the cluster cannot
    /// take the level.
    pub async fn update_metadata_version(
        &self,
        context: &RequestContext,
        request: &UpdateFeaturesRequest,
    ) -> OpResult<UpdateFeaturesResponse> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = match Box::pin(self.check_groups_survive(request)).await {
            Ok(()) => {
                self.controllers
                    .post_change(context, paths::FEATURES, request)
                    .await
            }
            Err(error) => Err(error),
        };
        if !request.validate_only {
            let (cluster, details) = (Resource::CLUSTER, json!(request));
            self.authorizer
                .audit_change(context, "update_features", cluster, details, &result);
        }
        result
    }

    /// Rejects a downgrade that would disable groups, which the controllers do not know of.
    async fn check_groups_survive(&self, request: &UpdateFeaturesRequest) -> OpResult<()> {
        let context = RequestContext::internal(self.request_timeout);
        if disables_queues(request, self.metadata.image().metadata_version())
            && !self.queues.list_queues(&context).await?.queues.is_empty()
        {
            let message = "queues need metadata.version 6; delete them before the downgrade \
                           (trimaran queue list)";
            return Err(OpError::new(KafkaError::FeatureUpdateFailed, message));
        }
        let target = request.metadata_version.filter(|_| request.allow_downgrade);
        if target.is_none_or(|level| level >= MetadataVersion::V11) {
            return Ok(());
        }
        // A failing coordinator may be the reason for the downgrade, so it does not prevent it.
        let groups = self
            .queues
            .groups
            .list_groups(&context)
            .await
            .unwrap_or_default();
        let mut groups = groups.into_iter().map(|group| group.overview);
        match groups.find(|group| group.group_type == GroupTypeV3::Streams && group.members > 0) {
            Some(group) => {
                let message = format!(
                    "streams group {:?} needs metadata.version 11; stop its application, or set \
                     group.protocol=classic, before the downgrade",
                    group.group_id
                );
                Err(OpError::new(KafkaError::FeatureUpdateFailed, message))
            }
            None => Ok(()),
        }
    }
}
