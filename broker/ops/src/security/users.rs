//! Lists, creates and deletes the users that log in with a password.
//!
//! A user exists as long as they have a SCRAM credential. No result, error or audit event of these
//! operations contains a password, a salt or a key.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use trimaran_api::controller::{SecurityChanges, UserChange};
use trimaran_api::limits::Limit;
use trimaran_api::rest::security::{CredentialData, SetUserBody, UserData};
use trimaran_security::Principal;
use trimaran_security::acl::{Operation, Resource};
use trimaran_security::scram::SALT_BYTES;
use trimaran_security::users::{
    ITERATIONS, ITERATIONS_DEFAULT, ScramCredential, ScramMechanism, UserSet,
};
use trimaran_types::KafkaError;

use super::SecurityOps;
use crate::{OpError, OpResult, RequestContext};

/// The longest user name.
const NAME_BYTES_MAX: usize = 4_096;
/// The longest password, salt or salted password.
const SECRET_BYTES_MAX: usize = 1_024;

/// A change to one credential, for which the client has hashed the password itself.
#[derive(Clone, Copy)]
pub struct CredentialChange<'a> {
    pub user: &'a str,
    /// The mechanism, or `None` if the client named an unknown one.
    pub mechanism: Option<ScramMechanism>,
    /// The new credential, or `None` to delete it.
    pub password: Option<SaltedPassword<'a>>,
}

/// A hashed password with its parameters. It is a secret, so it has no `Debug`.
#[derive(Clone, Copy)]
pub struct SaltedPassword<'a> {
    pub hash: &'a [u8],
    pub salt: &'a [u8],
    pub iterations: i32,
}

/// The result of [`SecurityOps::set_password`].
#[derive(Debug)]
pub struct UpdatedUser {
    pub user: UserData,
    /// Whether this broker's metadata lacked the user before the change.
    pub is_new: bool,
}

impl SecurityOps {
    /// Returns all users, sorted by name.
    ///
    /// # Errors
    /// Fails without Describe on the cluster.
    pub fn list_users(&self, context: &RequestContext) -> OpResult<Vec<UserData>> {
        let access = self.authorizer.access(context);
        access.require(Operation::Describe, Resource::CLUSTER)?;
        let image = self.metadata.image();
        let users = image.users.iter();
        Ok(users.map(|(name, all)| user_data(name, all)).collect())
    }

    /// Returns one result for each distinct name. As in Kafka, a repeated name is an error.
    ///
    /// # Errors
    /// Fails without Describe on the cluster.
    pub fn describe_users<'a>(
        &self,
        context: &RequestContext,
        names: impl IntoIterator<Item = &'a str>,
    ) -> OpResult<BTreeMap<&'a str, OpResult<UserData>>> {
        let access = self.authorizer.access(context);
        access.require(Operation::Describe, Resource::CLUSTER)?;
        let (image, mut results) = (self.metadata.image(), BTreeMap::new());
        for name in names {
            results
                .entry(name)
                .and_modify(|result| {
                    let message = format!("Cannot describe SCRAM credentials for the same user twice in a single request: {name:.256}");
                    *result = Err(OpError::new(KafkaError::DuplicateResource, message));
                })
                .or_insert_with(|| find_user(&image.users, name).map_err(|error| {
                    let message = format!("Attempt to describe a user credential that does not exist: {name:.256}");
                    OpError::new(error.code, message)
                }));
        }
        Ok(results)
    }

    /// Returns one user.
    ///
    /// # Errors
    /// Fails without Describe on the cluster, or if the user does not exist.
    pub fn describe_user(&self, context: &RequestContext, name: &str) -> OpResult<UserData> {
        let access = self.authorizer.access(context);
        access.require(Operation::Describe, Resource::CLUSTER)?;
        find_user(&self.metadata.image().users, name)
    }

    /// Creates a user, or replaces all their credentials, so that the old password stops working.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, if the request is invalid, or if the controllers fail.
    pub async fn set_password(
        &self,
        context: &RequestContext,
        name: &str,
        request: SetUserBody,
    ) -> OpResult<UpdatedUser> {
        let access = self.authorizer.access(context);
        access.require(Operation::Alter, Resource::CLUSTER)?;
        validate_name(name)?;
        let upserts = self.derive_credentials(request).await?;
        let credentials = upserts.iter().map(|(mechanism, it)| (mechanism, it));
        let user = user_data(name, credentials);
        let mut deletions = ScramMechanism::ALL.to_vec();
        deletions.retain(|mechanism| upserts.iter().all(|(new, _)| new != mechanism));
        let change = UserChange {
            name: name.to_owned(),
            upserts,
            deletions,
            only_if_absent: false,
        };
        let is_new = self.metadata.image().users.get(name).is_none();
        self.commit_users(context, "set_password", vec![change])
            .await?;
        Ok(UpdatedUser { user, is_new })
    }

    /// Validates a request, and hashes its password off the serving threads.
    async fn derive_credentials(
        &self,
        request: SetUserBody,
    ) -> OpResult<Vec<(ScramMechanism, ScramCredential)>> {
        let password = request.password.0;
        if password.is_empty() || password.len() > SECRET_BYTES_MAX {
            let message = format!("a password must have 1 to {SECRET_BYTES_MAX} bytes");
            if !password.is_empty() {
                Limit::ValueSize.report(&message);
            }
            return Err(unacceptable(message));
        }
        let iterations = request.iterations.unwrap_or(ITERATIONS_DEFAULT.into());
        let iterations = validate_iterations(iterations)?;
        let mechanisms: BTreeSet<ScramMechanism> = match request.mechanisms {
            Some(mechanisms) => mechanisms.into_iter().map(Into::into).collect(),
            None => ScramMechanism::ALL.into(),
        };
        if mechanisms.is_empty() {
            let message = "`mechanisms` is empty; omit it to create both SCRAM credentials";
            return Err(unacceptable(message));
        }
        let derive = move |mechanism| {
            let (password, salt) = (password.as_bytes(), rand::random::<[u8; SALT_BYTES]>());
            let credential =
                ScramCredential::from_password(mechanism, password, salt.into(), iterations);
            (mechanism, credential)
        };
        // Hashing takes as long as compressing a large batch, so it shares that concurrency limit.
        let work = move || mechanisms.into_iter().map(derive).collect();
        self.codecs.run(usize::MAX, work).await.map_err(|error| {
            let message = format!("failed to hash the password: {error}");
            OpError::new(KafkaError::UnknownServerError, message)
        })
    }

    /// Deletes all credentials of a user.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, if the user does not exist or is the first administrator,
    /// or if the controllers fail.
    pub async fn delete_user(&self, context: &RequestContext, name: &str) -> OpResult<()> {
        let access = self.authorizer.access(context);
        access.require(Operation::Alter, Resource::CLUSTER)?;
        self.check_deletable(name)?;
        if self.metadata.image().users.get(name).is_none() {
            self.catch_up(context).await?;
            find_user(&self.metadata.image().users, name)?;
        }
        let change = UserChange {
            name: name.to_owned(),
            deletions: ScramMechanism::ALL.to_vec(),
            ..UserChange::default()
        };
        self.commit_users(context, "delete_user", vec![change])
            .await
    }

    /// Applies the valid changes, and returns one result for each distinct user. As in Kafka, a
    /// request may change only one credential of a user, and the user's first error counts.
    ///
    /// # Errors
    /// Fails without Alter on the cluster, or if the controllers fail to confirm that a credential
    /// does not exist.
    pub async fn alter_credentials<'a>(
        &self,
        context: &RequestContext,
        changes: &[CredentialChange<'a>],
    ) -> OpResult<BTreeMap<&'a str, OpResult<()>>> {
        let access = self.authorizer.access(context);
        access.require(Operation::Alter, Resource::CLUSTER)?;
        let mut validated = self.validate_changes(changes);
        let mut errors = validated.values().filter_map(|it| it.as_ref().err());
        if errors.any(|error| error.code == KafkaError::ResourceNotFound) {
            self.catch_up(context).await?;
            validated = self.validate_changes(changes);
        }
        let valid = validated.values().flatten().cloned().collect();
        let committed = self.commit_users(context, "alter_credential", valid).await;
        let results = validated.into_iter();
        let results = results.map(|(user, change)| (user, change.and(committed.clone())));
        Ok(results.collect())
    }

    fn validate_changes<'a>(
        &self,
        changes: &[CredentialChange<'a>],
    ) -> BTreeMap<&'a str, OpResult<UserChange>> {
        let (image, mut results) = (self.metadata.image(), BTreeMap::new());
        for change in changes {
            let result = match results.remove(change.user) {
                None => self.validate_change(&image.users, change),
                Some(Ok(_)) => Err(duplicate_user()),
                Some(Err(error)) => Err(error),
            };
            results.insert(change.user, result);
        }
        results
    }

    fn validate_change(
        &self,
        users: &UserSet,
        change: &CredentialChange<'_>,
    ) -> OpResult<UserChange> {
        let name = change.user;
        validate_name(name)?;
        let mechanism = change.mechanism.ok_or_else(|| {
            let message = "the mechanism must be 1 (SCRAM-SHA-256) or 2 (SCRAM-SHA-512)";
            OpError::new(KafkaError::UnsupportedSaslMechanism, message)
        })?;
        let mut validated = UserChange {
            name: name.to_owned(),
            ..UserChange::default()
        };
        if let Some(password) = change.password {
            let credential = to_credential(mechanism, password)?;
            validated.upserts.push((mechanism, credential));
            return Ok(validated);
        }
        let Some(credentials) = users.get(name).filter(|it| it.contains_key(&mechanism)) else {
            let message = format!("{} has no {mechanism} credential", Resource::user(name));
            return Err(OpError::new(KafkaError::ResourceNotFound, message));
        };
        if credentials.len() == 1 {
            self.check_deletable(name)?;
        }
        validated.deletions.push(mechanism);
        Ok(validated)
    }

    /// Rejects the deletion of the first administrator, whom the next broker to start would create
    /// again with the password from its configuration.
    fn check_deletable(&self, name: &str) -> OpResult<()> {
        if self.authorizer.security.bootstrap_admin.as_deref() != Some(name) {
            return Ok(());
        }
        let message = format!(
            "{} cannot be deleted while it is bootstrap.admin.user; change its password, or first \
             remove that setting from all brokers",
            Resource::user(name)
        );
        Err(OpError::new(KafkaError::PolicyViolation, message))
    }

    /// Waits until this broker has the controllers' current metadata, by committing no change.
    /// Otherwise a user who was just created through another broker would survive their deletion.
    pub(super) async fn catch_up(&self, context: &RequestContext) -> OpResult<()> {
        let nothing = SecurityChanges::default();
        let committed = self.commit_security_changes(context, &nothing).await;
        committed.map(drop)
    }

    async fn commit_users(
        &self,
        context: &RequestContext,
        action: &'static str,
        users: Vec<UserChange>,
    ) -> OpResult<()> {
        if users.is_empty() {
            return Ok(());
        }
        let changes = SecurityChanges {
            users,
            ..SecurityChanges::default()
        };
        let result = self.commit_security_changes(context, &changes).await;
        for user in &changes.users {
            let upserts = user.upserts.iter().map(|(mechanism, it)| (mechanism, it));
            let set = user_data(&user.name, upserts).credentials;
            let details = json!({ "set": set, "deleted": user.deletions });
            let resource = Resource::user(&user.name);
            self.authorizer
                .audit_change(context, action, resource, details, &result);
        }
        result.map(drop)
    }
}

fn find_user(users: &UserSet, name: &str) -> OpResult<UserData> {
    let credentials = users.get(name).ok_or_else(|| {
        let message = format!("{} does not exist", Resource::user(name));
        OpError::new(KafkaError::ResourceNotFound, message)
    })?;
    Ok(user_data(name, credentials))
}

/// Describes a user without the salts and keys.
fn user_data<'a>(
    name: &str,
    credentials: impl IntoIterator<Item = (&'a ScramMechanism, &'a ScramCredential)>,
) -> UserData {
    let credentials = credentials.into_iter();
    let credentials = credentials.map(|(mechanism, credential)| CredentialData {
        mechanism: (*mechanism).into(),
        iterations: credential.iterations,
    });
    UserData {
        name: name.to_owned(),
        credentials: credentials.collect(),
    }
}

fn validate_name(name: &str) -> OpResult<()> {
    if name.is_empty() {
        return Err(unacceptable("Username must not be empty"));
    }
    if name.len() > NAME_BYTES_MAX {
        Limit::ValueSize.report(format_args!("a user name exceeds {NAME_BYTES_MAX} bytes"));
    }
    if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(unacceptable(format!(
            "a user name must have 1 to {NAME_BYTES_MAX} bytes and no control characters"
        )));
    }
    if Principal::user(name).is_anonymous() {
        let message = "the name ANONYMOUS is reserved for clients without a login; choose another";
        return Err(unacceptable(message));
    }
    Ok(())
}

fn validate_iterations(iterations: i64) -> OpResult<u32> {
    let valid = u32::try_from(iterations).ok();
    valid.filter(|it| ITERATIONS.contains(it)).ok_or_else(|| {
        let (min, max) = (ITERATIONS.start(), ITERATIONS.end());
        unacceptable(format!("the iteration count must be from {min} to {max}"))
    })
}

fn to_credential(
    mechanism: ScramMechanism,
    password: SaltedPassword<'_>,
) -> OpResult<ScramCredential> {
    let iterations = validate_iterations(password.iterations.into())?;
    let SaltedPassword { hash, salt, .. } = password;
    if hash.is_empty() || hash.len().max(salt.len()) > SECRET_BYTES_MAX {
        return Err(unacceptable(format!(
            "the salted password must not be empty, and it and the salt are limited to \
             {SECRET_BYTES_MAX} bytes each"
        )));
    }
    let credential =
        ScramCredential::from_salted_password(mechanism, hash, salt.into(), iterations);
    Ok(credential)
}

fn unacceptable(message: impl Into<String>) -> OpError {
    OpError::new(KafkaError::UnacceptableCredential, message)
}

fn duplicate_user() -> OpError {
    let message = "the request names this user more than once; use separate requests";
    OpError::new(KafkaError::DuplicateResource, message)
}
