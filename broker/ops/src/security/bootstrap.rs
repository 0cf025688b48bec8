//! Creates the first administrator from the broker's configuration.
//!
//! Every broker that has the settings asks the controllers to create the user unless it exists. A
//! password that has since been changed in the cluster is therefore never overwritten.

use std::sync::Arc;

use ring::rand::{SecureRandom as _, SystemRandom};
use serde_json::json;
use trimaran_api::controller::{SecurityChanged, SecurityChanges, UserChange};
use trimaran_api::paths;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_security::Secret;
use trimaran_security::acl::Resource;
use trimaran_security::scram::SALT_BYTES;
use trimaran_security::users::{ITERATIONS_DEFAULT, ScramCredential, ScramMechanism};
use trimaran_types::{Backoff, KafkaError};

use super::SecurityOps;
use crate::{OpError, OpResult, RequestContext};

/// The first administrator, who is a super user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BootstrapAdmin {
    /// `bootstrap.admin.user`: the user's name.
    pub user: String,
    /// `bootstrap.admin.password`, or the content of `bootstrap.admin.password.file`.
    pub password: Secret,
}

impl BootstrapAdmin {
    /// Returns whether the user is absent, although the cluster can store users.
    pub fn needs_creation(&self, image: &MetadataImage) -> bool {
        image.metadata_version() >= MetadataVersion::V4 && image.users.get(&self.user).is_none()
    }

    /// Derives a credential for each SCRAM mechanism. This function blocks.
    fn credentials(&self) -> Option<Vec<(ScramMechanism, ScramCredential)>> {
        let derive = |mechanism| {
            let mut salt = vec![0; SALT_BYTES];
            SystemRandom::new().fill(&mut salt).ok()?;
            let password = self.password.expose().as_bytes();
            let credential =
                ScramCredential::from_password(mechanism, password, salt, ITERATIONS_DEFAULT);
            Some((mechanism, credential))
        };
        ScramMechanism::ALL.into_iter().map(derive).collect()
    }

    /// Returns whether the user exists with another password. This function blocks.
    fn has_other_password(&self, image: &MetadataImage) -> bool {
        let password = self.password.expose().as_bytes();
        let mut credentials = image.users.get(&self.user).into_iter().flatten();
        credentials.any(|(mechanism, stored)| !stored.matches_password(*mechanism, password))
    }
}

impl SecurityOps {
    /// Creates the administrator whenever the user is absent and the cluster can store users. Never
    /// returns.
    pub async fn maintain_bootstrap_admin(self, admin: BootstrapAdmin) {
        let admin = Arc::new(admin);
        self.log_if_password_differs(&admin).await;
        let mut images = self.metadata.images();
        let mut backoff = Backoff::from_millis(100, 5_000);
        loop {
            let is_closed = images
                .wait_for(|it| admin.needs_creation(it))
                .await
                .is_err();
            if is_closed {
                // The metadata follower's task reports why it has ended.
                std::future::pending::<()>().await;
            }
            let user = admin.user.as_str();
            match self.create_bootstrap_admin(&admin).await {
                Ok(()) => {
                    tracing::info!(user, "the first administrator exists");
                    backoff.reset();
                }
                Err(error) => {
                    tracing::warn!(user, %error, "cannot create the first administrator; retrying");
                }
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn log_if_password_differs(&self, admin: &Arc<BootstrapAdmin>) {
        let (checked, image) = (Arc::clone(admin), self.metadata.image());
        let differs = trimaran_runtime::spawn_blocking(move || checked.has_other_password(&image));
        if differs.await.unwrap_or(false) {
            tracing::info!(
                user = admin.user,
                "the administrator already exists with another password, which stays valid; the \
                 configured password only creates the user, and 'trimaran user password' changes it"
            );
        }
    }

    async fn create_bootstrap_admin(&self, admin: &Arc<BootstrapAdmin>) -> OpResult<()> {
        let hashed = Arc::clone(admin);
        let credentials = trimaran_runtime::spawn_blocking(move || hashed.credentials()).await;
        let upserts = credentials.ok().flatten().ok_or_else(|| {
            let message = "the operating system provided no random bytes for a salt";
            OpError::new(KafkaError::UnknownServerError, message)
        })?;
        let changes = SecurityChanges {
            users: vec![UserChange {
                name: admin.user.clone(),
                upserts,
                deletions: Vec::new(),
                only_if_absent: true,
            }],
            ..SecurityChanges::default()
        };
        let context = RequestContext::internal(self.request_timeout);
        let result: OpResult<SecurityChanged> = self
            .controllers
            .post_change(&context, paths::SECURITY, &changes)
            .await;
        let details = json!({ "user": admin.user, "only_if_absent": true });
        self.authorizer.audit_change(
            &context,
            "create_bootstrap_admin",
            Resource::CLUSTER,
            details,
            &result,
        );
        let index = result?.index;
        self.metadata
            .wait_until(|image| image.position.index >= index)
            .await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admin(password: &str) -> BootstrapAdmin {
        BootstrapAdmin {
            user: "admin".to_owned(),
            password: Secret::new(password),
        }
    }

    #[test]
    fn administrator_is_created_once_the_cluster_can_store_users() {
        let at_level = |level: MetadataVersion| {
            let records = [level.record().into()];
            MetadataImage::default().replay_pending(&records).unwrap()
        };
        assert!(!admin("first").needs_creation(&at_level(MetadataVersion::V3)));
        let mut image = at_level(MetadataVersion::V4);
        assert!(admin("first").needs_creation(&image));
        for (mechanism, credential) in admin("first").credentials().unwrap() {
            image.users.insert("admin", mechanism, credential);
        }
        assert_eq!(image.users.get("admin").unwrap().len(), 2);
        assert!(!admin("first").has_other_password(&image));
        assert!(admin("second").has_other_password(&image));
        assert!(!admin("second").needs_creation(&image));
    }
}
