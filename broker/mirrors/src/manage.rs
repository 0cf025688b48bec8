//! Creates, changes, pauses, resumes and deletes mirrors.

use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::json;
use tokio::time::{Instant, sleep};
use trimaran_api::controller::MirrorChange;
use trimaran_api::rest::mirrors::{
    CreateMirrorRequest, MirrorStatus, ResumeMirrorRequest, UpdateMirrorRequest,
};
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::record::{Mirror, MirrorScope, SourceCredentials};
use trimaran_mirror::rules::selection::Selection;
use trimaran_mirror::source::{Source, SourceCluster};
use trimaran_types::{Backoff, TopicName};

use super::schemas::{SchemaMirror, audited};
use super::{MirrorOps, conflict, invalid, select, source_of, to_completion};

/// How long the creation of a mirror waits for its topics.
const FIRST_SYNC_TIMEOUT: Duration = Duration::from_secs(15);
/// The limit on the settings for a source, which every node keeps in memory.
const CREDENTIALS_BYTES_MAX: usize = 1024 * 1024;

impl MirrorOps {
    /// Creates a mirror, and returns its status once its first topics exist.
    ///
    /// # Errors
    /// Fails if the name is taken, an option is invalid, or the source does not accept the login.
    pub fn create_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        request: CreateMirrorRequest,
    ) -> BoxFuture<'a, OpResult<MirrorStatus>> {
        Box::pin(async move {
            let details = json!({ "mirror": request.name, "source": request.source, "options": audited(&request.options) });
            self.administer(context, "create_mirror", details, async {
                let (mirror, _) = self.new_mirror(request).await?;
                if mirror.scope.standby && self.mirror(&mirror.name).is_err() {
                    Box::pin(self.check_new_standby(&mirror, &mut source_of(&mirror).await?))
                        .await?;
                }
                let name = mirror.name.clone();
                self.change(context, &name, MirrorChange::Create(Box::new(mirror)))
                    .await?;
                let deadline = Instant::now() + FIRST_SYNC_TIMEOUT;
                let mut backoff = Backoff::from_millis(50, 500);
                loop {
                    sleep(backoff.next_delay()).await;
                    let status = self.status(context, &name).await?;
                    if status.synced_at.is_some()
                        || !status.errors.is_empty()
                        || Instant::now() > deadline
                    {
                        return Ok(status);
                    }
                }
            })
            .await
        })
    }

    /// Validates a new mirror, and returns it with the metadata of its source.
    pub(super) fn new_mirror(
        &self,
        request: CreateMirrorRequest,
    ) -> BoxFuture<'_, OpResult<(Mirror, SourceCluster)>> {
        Box::pin(async move {
            self.require_level()?;
            if TopicName::new(&request.name).is_err() {
                return Err(invalid(
                    "a mirror's name must have 1 to 249 letters, digits, '.', '_' or '-'",
                ));
            }
            let credentials = SourceCredentials(request.source_config.0);
            let scope = request.options.into();
            validate(&credentials, &scope)?;
            SchemaMirror::new(&self.schemas, &scope, Some(&credentials)).await?;
            let mut source = Source::new(&request.source, &credentials, None).await?;
            let cluster = source.describe(None).await?;
            let mirror = Mirror {
                name: request.name,
                source: request.source,
                source_cluster_id: cluster.id.clone(),
                credentials: Some(credentials),
                scope,
                is_paused: false,
                adds_topics: true,
                skipped_topics: Vec::new(),
                source_history: None,
            };
            Ok((mirror, cluster))
        })
    }

    /// Changes a mirror's connection or its options.
    ///
    /// # Errors
    /// Fails if an option is invalid, or a new connection does not reach the same cluster.
    pub fn update_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
        request: UpdateMirrorRequest,
    ) -> BoxFuture<'a, OpResult<MirrorStatus>> {
        Box::pin(async move {
            let details = json!({ "mirror": name, "source": request.source, "options": request.options.as_ref().map(audited) });
            self.administer(context, "update_mirror", details, async {
            let old = self.mirror(name)?;
            let mut new = Mirror::clone(&old);
            new.source = request.source.unwrap_or(new.source);
            new.scope = request.options.map_or(new.scope, Into::into);
            let registry = &new.scope.schema_registry;
            let has_new_address = new.source != old.source || (registry.is_some() && *registry != old.scope.schema_registry);
            let has_credentials = old.credentials.as_ref().is_some_and(|credentials| !credentials.0.is_empty());
            match request.source_config {
                Some(config) => new.credentials = Some(SourceCredentials(config.0)),
                None if has_new_address && has_credentials => {
                    return Err(invalid("stored credentials are never sent to a new address; pass the source's configuration again"));
                }
                None => {}
            }
            validate(new.credentials.get_or_insert_default(), &new.scope)?;
            SchemaMirror::new(&self.schemas, &new.scope, new.credentials.as_ref()).await?;
            if (&new.source, &new.credentials) != (&old.source, &old.credentials) {
                source_of(&new).await?.describe(Some(&[])).await?;
            }
            if new.scope.standby && !old.scope.standby {
                    if self.metadata.image().mirrored_topics(name).any(|(topic, _)| topic.link.phase.is_writable()) {
                        return Err(conflict("a mirror with writable topics cannot become a standby"));
                    }
                    Box::pin(self.check_new_standby(&new, &mut source_of(&new).await?)).await?;
                }
                self.change(context, name, update_to(new)).await?;
            self.status(context, name).await
        })
        .await
        })
    }

    /// Pauses a mirror. Its topics stay read-only.
    ///
    /// # Errors
    /// Fails if the mirror does not exist.
    pub async fn pause_mirror(
        &self,
        context: &RequestContext,
        name: &str,
    ) -> OpResult<MirrorStatus> {
        self.administer(context, "pause_mirror", json!({ "mirror": name }), async {
            self.mirror(name)?;
            self.change(context, name, MirrorChange::Pause).await?;
            self.status(context, name).await
        })
        .await
    }

    /// Resumes a mirror, and lets its stopped partitions try again.
    ///
    /// # Errors
    /// Fails if the mirror does not exist, or a loss is accepted where nothing can be skipped.
    pub async fn resume_mirror(
        &self,
        context: &RequestContext,
        name: &str,
        request: ResumeMirrorRequest,
    ) -> OpResult<MirrorStatus> {
        let details = json!({ "mirror": name, "request": request });
        self.administer(context, "resume_mirror", details, async {
            let mirror = self.mirror(name)?;
            if request.accept_history && mirror.source_history.is_some() {
                self.change(context, name, MirrorChange::SetSourceHistory(None)).await?;
            }
            if request.rejoin {
                let (ops, context, mirror, topics) = (self.clone(), context.clone(), self.mirror(name)?, request.topics.clone());
                to_completion(async move { ops.rejoin(&context, &mirror, &topics).await }).await?;
            }
            let image = self.metadata.image();
            let topics = select(&image, name, &request.topics)?;
            let has_ended = !topics.is_empty() && topics.iter().all(|(it, _)| it.link.phase.is_writable());
            if has_ended && !mirror.is_paused && !request.accept_history && !request.rejoin {
                return Err(conflict(format!(
                    "the selected topics are writable, so there is nothing to resume; to make them follow the source again after a \
                     drill, run: trimaran mirror resume {name} --rejoin"
                )));
            }
            let states = topics.iter()
                .flat_map(|(mirrored, topic)| topic.partitions().map(|(index, _)| mirrored.partition(index)));
            let states = Vec::from_iter(states);
            let stops: Vec<bool> = states.iter().filter_map(|state| Some(state.stop.as_ref()?.is_skippable)).collect();
            if request.accept_loss && !stops.is_empty() && !stops.contains(&true) {
                return Err(conflict("no stopped partition can continue by skipping records; `trimaran mirror status` shows the remedies"));
            }
            if states.iter().any(|it| it.stop.is_some() && it.needs_new_copy) {
                Box::pin(require_source_for_discard(&mirror)).await?;
            }
            let change = MirrorChange::Resume {
                topics: topics.iter().map(|(_, topic)| topic.topic_id).collect(),
                accept_loss: request.accept_loss,
            };
            self.change(context, name, change).await?;
            self.status(context, name).await
        })
        .await
    }

    /// Deletes a mirror and its credentials. Its topics remain.
    ///
    /// # Errors
    /// Fails if the mirror does not exist, or still has a read-only topic.
    pub async fn delete_mirror(&self, context: &RequestContext, name: &str) -> OpResult<()> {
        self.administer(context, "delete_mirror", json!({ "mirror": name }), async {
            self.mirror(name)?;
            self.change(context, name, MirrorChange::Remove).await
        })
        .await
    }
}

/// Fails unless the source responds. Without it, a second copy may have the last copy of the newest records.
async fn require_source_for_discard(mirror: &Mirror) -> OpResult<()> {
    let described: OpResult<SourceCluster> =
        async { Ok(source_of(mirror).await?.describe(Some(&[])).await?) }.await;
    described.map(drop).map_err(|error| {
        conflict(format!(
            "resuming would delete a second copy, whose newest records only the source could replace, and the source \
             does not respond ({error}); if it is lost, keep both copies with: trimaran mirror failover {}",
            mirror.name
        ))
    })
}

/// Returns the change that gives an existing mirror the connection and the options of `mirror`.
pub(super) fn update_to(mirror: Mirror) -> MirrorChange {
    MirrorChange::Update {
        source: mirror.source,
        credentials: mirror.credentials.unwrap_or_default(),
        scope: mirror.scope,
    }
}

pub(super) fn validate(credentials: &SourceCredentials, scope: &MirrorScope) -> OpResult<()> {
    Selection::new(scope)?;
    if scope.standby && scope.schema_registry.is_some() {
        return Err(invalid(
            "a standby copies its source's schemas by itself; omit the schema registry, or set it to 'off'",
        ));
    }
    if scope.throttle_bytes_per_second == Some(0) {
        return Err(invalid(
            "a throttle of 0 would copy nothing; pause the mirror instead",
        ));
    }
    let bytes: usize = credentials
        .0
        .iter()
        .map(|(key, value)| key.len() + value.len())
        .sum();
    if bytes > CREDENTIALS_BYTES_MAX {
        return Err(invalid(format!(
            "the source's configuration has {bytes} bytes, and the limit is {CREDENTIALS_BYTES_MAX}"
        )));
    }
    Ok(())
}
