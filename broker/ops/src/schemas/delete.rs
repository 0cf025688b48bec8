//! Deletes versions of a subject, softly or permanently.

use serde_json::json;
use trimaran_api::controller::{SchemaChange, SchemaOutcome};
use trimaran_security::acl::Operation;
use trimaran_types::schemas::{SchemaVersion, SubjectName};

use super::controllers::unexpected_outcome;
use super::lookup::find_subject;
use super::{SchemaOps, VersionSelector, subject_not_found, subject_resource};
use crate::{OpResult, RequestContext};

impl SchemaOps {
    /// Deletes the selected version, or all versions without a selector, and returns their numbers.
    /// The id of a soft-deleted version still resolves. Only such a version can be deleted permanently.
    ///
    /// # Errors
    /// Fails without Delete on the subject, or if the controller rejects the change.
    pub async fn delete_schema_versions(
        &self,
        context: &RequestContext,
        subject: &SubjectName,
        selector: Option<VersionSelector>,
        permanent: bool,
    ) -> OpResult<Vec<SchemaVersion>> {
        let resource = subject_resource(subject);
        self.authorizer
            .access(context)
            .require(Operation::Delete, resource)?;
        let version = match selector {
            None => None,
            Some(VersionSelector::Number(version)) => Some(version),
            Some(VersionSelector::Latest) => Some(self.latest_deletable(subject, permanent).await?),
        };
        let change = SchemaChange::Delete {
            subject: subject.clone(),
            version,
            permanent,
        };
        let result = match self.commit_schema_change(context, &change).await {
            Ok(SchemaOutcome::Deleted(versions)) => Ok(versions),
            Ok(outcome) => Err(unexpected_outcome(&outcome)),
            Err(error) => Err(error),
        };
        let action = match version {
            Some(_) => "delete_schema_version",
            None => "delete_subject",
        };
        let details = json!({ "version": version, "permanent": permanent });
        self.authorizer
            .audit_change(context, action, resource, details, &result);
        result
    }

    /// Resolves `latest`. An outdated image is never used, because it would select another version.
    async fn latest_deletable(
        &self,
        subject: &SubjectName,
        permanent: bool,
    ) -> OpResult<SchemaVersion> {
        self.catch_up_with_registry().await?;
        let image = self.metadata.image();
        let versions = find_subject(&image.schemas, subject, permanent)?;
        let entry = match permanent {
            true => versions.highest(),
            false => versions.latest(),
        };
        Ok(entry.ok_or_else(|| subject_not_found(subject))?.version)
    }
}
