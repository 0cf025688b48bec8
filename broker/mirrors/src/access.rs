//! Copies the ACLs and the quotas of a mirror that is not a standby.

use std::collections::BTreeSet;

use trimaran_api::controller::{MirrorChange, QuotaChange, SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::Mirror;
use trimaran_mirror::source::Source;
use trimaran_security::acl::Acl;

use super::source_queries::SourceQuery;
use super::{INTERNAL_TIMEOUT, MirrorOps, conflict};

/// The most ACLs that one metadata entry adopts.
const ADOPTED_ACLS_MAX: usize = 2_000;

impl MirrorOps {
    /// Copies the ACLs and the quotas, if the options select them, and returns what failed.
    pub(super) async fn sync_access(&self, mirror: &Mirror, source: &mut Source) -> Vec<String> {
        let mut errors = Vec::new();
        if mirror.scope.copy_acls
            && let Err(error) = self.sync_acls(mirror, source).await
        {
            errors.push(format!("cannot copy the ACLs: {error}"));
        }
        if mirror.scope.copy_quotas
            && let Err(error) = self.sync_quotas(source).await
        {
            errors.push(format!("cannot copy the quotas: {error}"));
        }
        errors
    }

    /// Returns the ACLs that the mirror must have copied.
    pub(super) async fn expected_acls(
        &self,
        mirror: &Mirror,
        source: &mut Source,
    ) -> OpResult<BTreeSet<Acl>> {
        let before = self.metadata.image();
        let acls = source
            .acls()
            .await?
            .ok_or_else(|| conflict("the source has no authoriser"))?;
        let fences = self.fences_since(&before, mirror).await?;
        let mut acls: BTreeSet<_> = acls
            .into_iter()
            .filter(|acl| acl.validate().is_ok() && !fences.contains(acl))
            .collect();
        // Once clients have moved here, tidying the source's ACLs must not lock them out.
        let image = self.metadata.image();
        if image
            .mirrored_topics(&mirror.name)
            .any(|(topic, _)| topic.link.phase.is_writable())
        {
            acls.extend(
                image
                    .mirrors
                    .acls_of(&mirror.name)
                    .filter(|acl| image.acls.contains(acl))
                    .cloned(),
            );
        }
        Ok(acls)
    }

    async fn sync_acls(&self, mirror: &Mirror, source: &mut Source) -> OpResult<()> {
        let acls = self.expected_acls(mirror, source).await?;
        let image = self.metadata.image();
        if acls.iter().all(|acl| image.acls.contains(acl))
            && image
                .mirrors
                .acls_of(&mirror.name)
                .all(|acl| acls.contains(acl))
        {
            return Ok(());
        }
        self.change_internally(mirror, MirrorChange::FollowAcls(acls.into_iter().collect()))
            .await
    }

    /// After a reversal, lets the ACLs that the new source has or once copied from here follow its deletions.
    pub(super) async fn adopt_acls(&self, mirror: &Mirror, source: &mut Source) -> OpResult<()> {
        let copied: Option<BTreeSet<Acl>> = SourceQuery::CopiedAcls(mirror.name.clone())
            .try_send(source)
            .await?;
        let mut acls = copied.unwrap_or_default();
        // The sync reports a source whose ACLs cannot be read.
        acls.extend(source.acls().await.into_iter().flatten().flatten());
        for part in Vec::from_iter(acls).chunks(ADOPTED_ACLS_MAX) {
            self.change_internally(mirror, MirrorChange::AdoptAcls(part.to_vec()))
                .await?;
        }
        Ok(())
    }

    /// Returns the source's quotas that differ here.
    pub(super) async fn quota_changes(&self, source: &mut Source) -> OpResult<Vec<QuotaChange>> {
        let quotas = source.quotas().await?;
        let image = self.metadata.image();
        let changes = quotas.into_iter().filter_map(|(entity, values)| {
            let changed = values.into_iter().map(|(kind, value)| (kind, Some(value)));
            let values: Vec<_> = changed
                .filter(|(kind, value)| image.quotas.get(&entity, *kind) != *value)
                .collect();
            (!values.is_empty()).then_some(QuotaChange { entity, values })
        });
        Ok(changes.collect())
    }

    async fn sync_quotas(&self, source: &mut Source) -> OpResult<()> {
        let changes = SecurityChanges {
            quotas: self.quota_changes(source).await?,
            ..SecurityChanges::default()
        };
        if !changes.quotas.is_empty() {
            let context = RequestContext::internal(INTERNAL_TIMEOUT);
            let _: SecurityChanged = self
                .controllers
                .post_change(&context, paths::SECURITY, &changes)
                .await?;
        }
        Ok(())
    }
}
