//! [`KerberosLogin`]: Kerberos between nodes, with the library's blocking calls on other threads.

use std::net::IpAddr;
use std::sync::Arc;

use tokio::sync::Semaphore;
use trimaran_kerberos::{Client, KerberosError, Keytab, SaslClient, SaslServer, ServerStep};
use trimaran_security::NodeTrust;
use trimaran_security::kerberos::KerberosConfig;
use trimaran_security::sasl::quoted;

/// Returns the keytab that `config` names.
pub fn keytab(config: &KerberosConfig) -> Keytab<'_> {
    Keytab {
        path: &config.keytab,
        principal: &config.principal,
    }
}

/// A node's principal, and the rules for those of other nodes.
#[derive(Debug)]
pub(crate) struct KerberosLogin {
    config: Arc<KerberosConfig>,
    trust: NodeTrust,
    /// Admits one outgoing login to the library at a time, so that a hanging KDC occupies one thread.
    outgoing: Arc<Semaphore>,
    /// Admits one incoming login at a time. These never wait for the KDC.
    incoming: Arc<Semaphore>,
}

impl KerberosLogin {
    /// Returns `None` unless the nodes use Kerberos.
    pub(crate) fn new(trust: &NodeTrust) -> Option<Self> {
        Some(Self {
            config: trust.kerberos.clone()?,
            trust: trust.clone(),
            outgoing: Arc::new(Semaphore::new(1)),
            incoming: Arc::new(Semaphore::new(1)),
        })
    }

    /// Obtains a ticket for the node at `address`, and returns the first message for it.
    pub(crate) async fn start(&self, address: &str) -> Result<(SaslClient, Vec<u8>), String> {
        let host = service_host(address);
        let start = move |keytab: Keytab<'_>| SaslClient::start(keytab, host.as_deref());
        self.call(&self.outgoing, start).await
    }

    /// Discards a ticket that the node at `address` has rejected, because its key may have changed.
    /// Returns the description of the failure.
    pub(crate) async fn handle_rejection(&self, address: &str) -> String {
        let host = service_host(address);
        let discard = move |keytab: Keytab<'_>| {
            keytab.discard_tickets(host.as_deref());
            Ok(())
        };
        drop(self.call(&self.outgoing, discard).await);
        format!(
            "the peer rejected the Kerberos login as {}; its log has the cause, such as an outdated \
             keytab, clock skew, or a principal that is not in super.users",
            self.config.principal
        )
    }

    /// Processes a message of another node.
    pub(crate) async fn step(
        &self,
        server: SaslServer,
        message: &[u8],
    ) -> Result<ServerStep, String> {
        let message = message.to_vec();
        let step = move |keytab: Keytab<'_>| server.step(keytab, &message);
        self.call(&self.incoming, step).await
    }

    /// Returns the user name of `client`, if it may act as a node.
    pub(crate) fn admit(&self, client: &Client) -> Result<String, String> {
        let realm = client.default_realm.as_deref();
        let user = self.config.rules.user(&client.principal, realm);
        let user = user.map_err(|error| error.to_string())?;
        match self.trust.admits_kerberos_user(&user, realm) {
            true => Ok(user.name().to_owned()),
            false => Err(format!(
                "cannot admit {} as a node: {} is neither this node's user nor in super.users",
                quoted(&client.principal),
                quoted(user.as_str())
            )),
        }
    }

    async fn call<T: Send + 'static>(
        &self,
        permits: &Arc<Semaphore>,
        call: impl FnOnce(Keytab<'_>) -> Result<T, KerberosError> + Send + 'static,
    ) -> Result<T, String> {
        let permit = Arc::clone(permits).acquire_owned().await;
        let config = Arc::clone(&self.config);
        let result = trimaran_runtime::spawn_blocking(move || {
            // The thread holds the permit, because it continues after a timeout of the login.
            let _permit = permit;
            call(keytab(&config)).map_err(|error| error.to_string())
        });
        result.await.map_err(|error| error.to_string())?
    }
}

/// Returns the host in the principal of the node at `address`, or `None` for a node on this machine,
/// which has this node's principal.
fn service_host(address: &str) -> Option<String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    (!is_loopback).then(|| host.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loopback_address_has_the_own_principal() {
        for address in ["localhost:9093", "127.0.0.2:9093", "[::1]:9093"] {
            assert_eq!(service_host(address), None);
        }
        assert_eq!(service_host("kafka-2:9093").unwrap(), "kafka-2");
        assert_eq!(service_host("[fd00::2]:9093").unwrap(), "fd00::2");
    }
}
