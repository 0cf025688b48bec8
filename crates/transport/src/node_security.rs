//! [`NodeSecurity`]: the protection of the connections between nodes, in both directions.
//!
//! A certificate from `trimaran certs` proves which node its holder is. The credentials of a Kafka
//! configuration, an ordinary certificate, a password or a Kerberos ticket, prove only that their holder
//! is some node.

use std::sync::Arc;

use trimaran_certificates::{CertificateInfo, NodeName};
use trimaran_security::NodeTrust;

use crate::login::{Login, logged_in_user};
use crate::{Limits, Peer, Tls, TlsError, TlsSettings};

/// The certificates and passwords of a node. The default is plaintext, which trusts every caller.
#[derive(Debug, Clone, Default)]
pub struct NodeSecurity {
    /// The node's certificates, if the connections use TLS.
    pub tls: Option<Tls>,
    /// The passwords or the keytab, if nodes log in.
    pub login: Option<Arc<Login>>,
}

/// What a connection proves about its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Caller<'a> {
    /// The caller may act as any node: it has credentials that name none, or needs no credentials.
    AnyNode,
    /// The caller has presented this trusted certificate, which may name nodes.
    Certified(&'a CertificateInfo),
    /// The caller has proved nothing.
    Anonymous,
}

impl NodeSecurity {
    /// Reads the stores of the node `own`. With `trust`, its certificate need not name it. This
    /// function blocks.
    ///
    /// # Errors
    /// Fails as [`Tls::load_for_node`] does.
    pub fn load(
        tls: Option<&TlsSettings>,
        trust: Option<&NodeTrust>,
        own: NodeName,
    ) -> Result<Self, TlsError> {
        let tls = tls.map(|settings| match trust {
            Some(trust) => Tls::load_with_trust(settings, own, trust),
            None => Tls::load_for_node(settings, own),
        });
        Ok(Self {
            tls: tls.transpose()?,
            login: trust.and_then(|it| Login::new(it, own.role)).map(Arc::new),
        })
    }

    /// Returns `limits` with the certificates and passwords of a listener for nodes.
    pub fn protect(&self, limits: Limits) -> Limits {
        Limits {
            tls: self.tls.clone(),
            login: self.login.clone(),
            ..limits
        }
    }

    /// Identifies the client of a listener that [`Self::protect`] has configured.
    pub fn caller<'a>(&self, peer: &'a Peer) -> Caller<'a> {
        let (tls, certificate) = (self.tls.as_ref(), peer.certificate());
        let is_encrypted = peer.is_tls() || tls.is_none_or(Tls::allows_plaintext);
        let is_node = match (tls, certificate) {
            _ if self.login.is_some() => logged_in_user(peer).is_some(),
            (None, _) => true,
            (Some(tls), Some(certificate)) => tls.admits_as_any_node(certificate),
            (Some(_), None) => !peer.is_tls(),
        };
        match certificate {
            _ if is_encrypted && is_node => Caller::AnyNode,
            Some(certificate) => Caller::Certified(certificate),
            None => Caller::Anonymous,
        }
    }
}

impl Peer {
    /// Returns the user as which another node has logged in on this connection.
    pub fn node_user(&self) -> Option<&str> {
        logged_in_user(self)
    }
}

#[cfg(test)]
#[path = "node_security_test.rs"]
mod tests;
