//! [`Tls`]: the current certificates of one listener, which follow changes of their files.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::{ClientConfig, ServerConfig};
use trimaran_certificates::{CertificateInfo, NodeName, format_utc};
use trimaran_security::NodeTrust;

use super::stores::{Holder, LoadedStores, StoreContents};
use super::{TlsError, TlsSettings};

/// Interval between reads of the stores. Their content is compared, because Kubernetes updates a
/// secret by swapping a symbolic link, which a watch on the file would miss.
const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// The certificate and the trusted authorities of one listener. Clones share them.
#[derive(Clone)]
pub struct Tls(Arc<Shared>);

struct Shared {
    settings: TlsSettings,
    holder: Holder,
    stores: ArcSwap<LoadedStores>,
    reload_error: Mutex<Option<TlsError>>,
}

/// The certificates that new connections use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsStatus {
    /// The listener's own certificate.
    pub certificate: CertificateInfo,
    /// The certificates in the truststore, followed by the issuers in the keystore's chain.
    pub authorities: Vec<CertificateInfo>,
    /// Why the current files are not in use, if they are not.
    pub reload_error: Option<String>,
}

impl Tls {
    /// Reads the stores of a client listener. This function blocks.
    ///
    /// # Errors
    /// Fails if a store is unreadable or invalid, or client certificates need a truststore.
    pub fn load(settings: &TlsSettings) -> Result<Self, TlsError> {
        Self::new(settings, Holder::ClientListener)
    }

    /// Reads the stores with which the node `own` accepts and opens connections to other nodes. This
    /// function blocks.
    ///
    /// # Errors
    /// Fails as [`Tls::load`] does, or if the certificate does not name `own` or is not trusted by
    /// the truststore.
    pub fn load_for_node(settings: &TlsSettings, own: NodeName) -> Result<Self, TlsError> {
        Self::new(settings, Holder::NamedNode(own))
    }

    /// Reads the stores as [`Tls::load_for_node`] does if the certificate names a node. Otherwise `trust`
    /// decides which certificates belong to nodes. A later change of the files does not alter that choice.
    pub(crate) fn load_with_trust(
        settings: &TlsSettings,
        own: NodeName,
        trust: &NodeTrust,
    ) -> Result<Self, TlsError> {
        let certificate = StoreContents::read(settings)?.certificate(settings)?;
        match certificate.nodes.is_empty() {
            true => Self::new(settings, Holder::AnyNode(trust.clone())),
            false => Self::load_for_node(settings, own),
        }
    }

    fn new(settings: &TlsSettings, holder: Holder) -> Result<Self, TlsError> {
        let stores = LoadedStores::build(settings, &holder, StoreContents::read(settings)?)?;
        Ok(Self(Arc::new(Shared {
            settings: settings.clone(),
            holder,
            stores: ArcSwap::from_pointee(stores),
            reload_error: Mutex::default(),
        })))
    }

    /// Applies changes of the files to new connections, and never returns. While the files are
    /// invalid, the previous certificates stay in use and [`Tls::status`] reports the error.
    pub async fn reload_on_change(self) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let tls = self.clone();
            if let Err(error) = trimaran_runtime::spawn_blocking(move || tls.reload()).await {
                tracing::debug!(%error, "the check for new TLS certificates did not complete");
            }
        }
    }

    /// Reads the stores once, and logs a new error. This function blocks.
    pub(super) fn reload(&self) {
        let changed = self.read_changed_stores();
        let error = changed.as_ref().err().cloned();
        // The stores change under this lock, so that no status has new certificates with an old error.
        let mut reload_error = self.0.reload_error.lock();
        let previous = std::mem::replace(&mut *reload_error, error.clone());
        if let Ok(Some(stores)) = changed {
            self.replace_stores(stores);
        }
        drop(reload_error);
        if let Some(error) = error.filter(|error| previous.as_ref() != Some(error)) {
            tracing::warn!(%error, "cannot reload TLS certificates; the previous ones stay in use");
        }
    }

    fn read_changed_stores(&self) -> Result<Option<LoadedStores>, TlsError> {
        let shared = &*self.0;
        let contents = StoreContents::read(&shared.settings)?;
        if contents == shared.stores.load().contents {
            return Ok(None);
        }
        LoadedStores::build(&shared.settings, &shared.holder, contents).map(Some)
    }

    fn replace_stores(&self, stores: LoadedStores) {
        let stores = Arc::new(stores);
        self.0.stores.store(Arc::clone(&stores));
        tracing::info!(
            keystore = %self.0.settings.keystore,
            subject = stores.certificate.subject,
            expires = format_utc(stores.certificate.not_after),
            "reloaded TLS certificates"
        );
    }

    /// Returns the certificates in use, and the error of the last reload.
    pub fn status(&self) -> TlsStatus {
        let reload_error = self.0.reload_error.lock();
        let stores = self.0.stores.load();
        TlsStatus {
            certificate: stores.certificate.clone(),
            authorities: stores.authorities.clone(),
            reload_error: reload_error.as_ref().map(TlsError::to_string),
        }
    }

    /// Returns whether connections without TLS are accepted too (`ssl.allow.plaintext`).
    pub fn allows_plaintext(&self) -> bool {
        self.0.settings.allow_plaintext
    }

    /// Returns the rules for other nodes, if this node's certificate names none.
    pub(super) fn trust(&self) -> Option<&NodeTrust> {
        match &self.0.holder {
            Holder::AnyNode(trust) => Some(trust),
            Holder::ClientListener | Holder::NamedNode(_) => None,
        }
    }

    pub(super) fn has_subject(&self, subject: &str) -> bool {
        self.0.stores.load().certificate.subject == subject
    }

    /// Returns whether the holder of a trusted certificate may act as any node.
    pub(crate) fn admits_as_any_node(&self, certificate: &CertificateInfo) -> bool {
        let subject = &certificate.subject;
        self.trust()
            .is_some_and(|trust| self.has_subject(subject) || trust.admits_subject(subject))
    }

    pub(super) fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0.stores.load().server)
    }

    pub(super) fn client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.0.stores.load().client)
    }
}

/// Omits the content of the stores.
impl fmt::Debug for Tls {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings = &self.0.settings;
        formatter.debug_tuple("Tls").field(settings).finish()
    }
}
