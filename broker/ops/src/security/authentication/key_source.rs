//! [`KeySource`]: the identity provider's keys, which one background task fetches.
//!
//! The task fetches on a schedule, and when a token names an unknown key. After a failure it keeps
//! the old keys and retries. Logins never fetch, and wait for the task only briefly.

use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use trimaran_security::Secret;
use trimaran_security::jwt::{KeySet, KeySetError, TokenRules};
use trimaran_transport::{DocumentAccess, get_document};
use trimaran_types::Backoff;

use super::{JwksUrl, TokenConfig};

/// How long one fetch may take.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The size of the largest key set.
const DOCUMENT_BYTES_MAX: usize = 1024 * 1024;
/// The shortest interval between fetches that tokens cause. Any client can invent key ids.
const REQUEST_INTERVAL_MIN: Duration = Duration::from_secs(10);
/// How long a login waits for a running fetch. Kafka's clients do not retry a failed login.
const LOGIN_WAIT_MAX: Duration = Duration::from_secs(8);
/// The delays between attempts after a failed fetch.
const RETRY_BACKOFF: Backoff = Backoff::from_millis(500, 30_000);

/// A failure to fetch an identity provider's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JwksProblem {
    /// The key set's URL, without its query.
    pub url: String,
    /// Why the latest fetch failed.
    pub cause: String,
    /// Whether the keys of an earlier fetch are still in use.
    pub has_keys: bool,
}

/// The keys and the rules with which one listener verifies tokens.
#[derive(Debug)]
pub(super) struct KeySource {
    url: JwksUrl,
    ca_file: Option<String>,
    ca_password: Option<Secret>,
    token_file: Option<String>,
    refresh_interval: Duration,
    rules: Arc<TokenRules>,
    state: watch::Sender<State>,
}

#[derive(Debug)]
struct State {
    /// The pointer changes only if the keys do, which invalidates the cached tokens.
    keys: Option<Arc<KeySet>>,
    /// Why the latest fetch failed.
    error: Option<String>,
    /// Whether a fetch is running or has been requested.
    is_fetching: bool,
    /// When a token last caused a fetch.
    requested_at: Option<Instant>,
}

impl KeySource {
    pub(super) fn new(config: TokenConfig) -> Self {
        Self {
            url: config.jwks_url,
            ca_file: config.ca_file,
            ca_password: config.ca_password,
            token_file: config.token_file,
            refresh_interval: config.refresh_interval,
            rules: Arc::new(config.rules),
            state: watch::Sender::new(State {
                keys: None,
                error: None,
                is_fetching: true,
                requested_at: None,
            }),
        }
    }

    pub(super) fn rules(&self) -> Arc<TokenRules> {
        Arc::clone(&self.rules)
    }

    /// Returns the keys of the latest successful fetch.
    pub(super) fn keys(&self) -> Option<Arc<KeySet>> {
        self.state.borrow().keys.clone()
    }

    pub(super) fn problem(&self) -> Option<JwksProblem> {
        let state = self.state.borrow();
        Some(JwksProblem {
            cause: state.error.clone()?,
            url: self.url.to_string(),
            has_keys: state
                .keys
                .as_deref()
                .is_some_and(|it| *it != KeySet::default()),
        })
    }

    /// Requests a fetch unless one was requested recently, and returns the keys after it. While the
    /// endpoint is failing, this does not wait.
    pub(super) async fn refreshed_keys(&self) -> Option<Arc<KeySet>> {
        self.state.send_if_modified(|state| {
            let is_recent = |time: Instant| time.elapsed() < REQUEST_INTERVAL_MIN;
            if state.is_fetching || state.requested_at.is_some_and(is_recent) {
                return false;
            }
            state.is_fetching = true;
            state.requested_at = Some(Instant::now());
            true
        });
        let mut states = self.state.subscribe();
        let settled = states.wait_for(|state| !state.is_fetching || state.error.is_some());
        drop(timeout(LOGIN_WAIT_MAX, settled).await);
        self.keys()
    }

    /// Reads the files each time, because Kubernetes replaces a service account's token.
    async fn fetch(&self) -> Result<Vec<u8>, String> {
        if let Some(path) = self.url.file_path() {
            return read_file(path).await.map_err(|error| error.to_string());
        }
        let mut access = DocumentAccess::default();
        if let Some(path) = &self.ca_file {
            let password = self.ca_password.as_ref();
            access.authorities_password = password.map(|secret| secret.expose().to_owned());
            access.authorities = Some(
                read_file(path)
                    .await
                    .map_err(|error| format!("cannot read {path}: {error}"))?,
            );
        }
        if let Some(path) = &self.token_file {
            let token = read_file(path)
                .await
                .map_err(|error| format!("cannot read the token's file: {error}"))?;
            access.token = Some(String::from_utf8_lossy(&token).trim().to_owned());
        }
        let document = get_document(
            self.url.as_str(),
            &access,
            FETCH_TIMEOUT,
            DOCUMENT_BYTES_MAX,
        )
        .await;
        document.map(Vec::from).map_err(|error| error.to_string())
    }

    /// Fetches the keys whenever that is due. Never returns.
    pub(super) async fn refresh_forever(&self) {
        let url = &self.url;
        if url.is_unprotected() {
            tracing::warn!(
                %url,
                "the identity provider's keys are fetched without TLS, so an attacker on the \
                 network could replace them: use https in sasl.oauthbearer.jwks.endpoint.url"
            );
        }
        let (mut states, mut backoff) = (self.state.subscribe(), RETRY_BACKOFF);
        loop {
            self.state.send_modify(|state| state.is_fetching = true);
            let fetched = self.fetch().await.map(|it| KeySet::parse(&it));
            // The provider has withdrawn all keys that could verify a token.
            let is_withdrawn = fetched == Ok(Err(KeySetError::NoUsableKey));
            let fetched = fetched.and_then(|it| it.map_err(|error| error.to_string()));
            let delay = match &fetched {
                Ok(_) => {
                    backoff.reset();
                    self.refresh_interval
                }
                Err(cause) => {
                    tracing::warn!(%url, cause, "cannot fetch the identity provider's keys");
                    backoff.next_delay().min(self.refresh_interval)
                }
            };
            self.state.send_modify(|state| {
                if is_withdrawn {
                    state.keys = Some(Arc::default());
                }
                state.finish_fetch(fetched);
            });
            drop(timeout(delay, states.wait_for(|state| state.is_fetching)).await);
        }
    }
}

impl State {
    fn finish_fetch(&mut self, fetched: Result<KeySet, String>) {
        self.is_fetching = false;
        self.error = None;
        match fetched {
            Ok(keys) if self.keys.as_deref() == Some(&keys) => {}
            Ok(keys) => self.keys = Some(Arc::new(keys)),
            Err(cause) => self.error = Some(cause),
        }
    }
}

async fn read_file(path: &str) -> std::io::Result<Vec<u8>> {
    let file = tokio::fs::File::open(path).await?;
    let (mut limited, mut document) = (file.take(DOCUMENT_BYTES_MAX as u64 + 1), Vec::new());
    if limited.read_to_end(&mut document).await? > DOCUMENT_BYTES_MAX {
        let message = format!("the file is larger than {DOCUMENT_BYTES_MAX} bytes");
        return Err(std::io::Error::other(message));
    }
    Ok(document)
}
