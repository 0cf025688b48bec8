//! [`Target`]: the servers of a cluster together with the credentials that may be sent to them.
//!
//! Stored credentials, those of a profile or a development cluster, are sent only to the servers
//! that they were stored with, and never in plaintext to another machine.

use super::Binding;
use super::credentials::{Credentials, Login, Material};
use super::server_address::{Scheme, ServerAddress};

/// The default address of a broker's HTTP client listener.
const DEFAULT_SERVER: &str = "127.0.0.1:8082";

/// The servers of a cluster, and how to verify them and log in to them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Target {
    /// The servers. An address without a scheme uses plaintext.
    pub(crate) servers: Vec<ServerAddress>,
    /// The trusted CA certificates; `None` for those of the system.
    pub(crate) authorities: Option<Material>,
    pub(crate) credentials: Credentials,
    /// Where the credentials are stored, such as "profile 'prod'"; `None` if they are not stored.
    pub(crate) origin: Option<String>,
    /// The cluster that the servers must belong to.
    pub(crate) binding: Option<Binding>,
}

/// What the options and the environment specify.
#[derive(Debug, Clone, Default)]
pub(crate) struct Overrides {
    pub(crate) servers: Vec<ServerAddress>,
    pub(crate) profile: Option<String>,
    pub(crate) authorities: Option<Material>,
    pub(crate) credentials: Credentials,
    /// A password, which also applies to a stored user.
    pub(crate) password: Option<Material>,
}

impl Target {
    /// Returns whether each of `servers` is one of this target's.
    pub(crate) fn covers(&self, servers: &[ServerAddress]) -> bool {
        servers.iter().all(|server| self.find(server).is_some())
    }

    /// Returns `server` with the scheme and the port of the matching server of this target.
    fn find(&self, server: &ServerAddress) -> Option<ServerAddress> {
        let mut candidates = std::iter::once(server.clone()).chain(server.on_https_port());
        candidates.find_map(|candidate| {
            let own = self.servers.iter().find(|own| candidate.matches(own))?;
            Some(
                candidate
                    .with_default_scheme(own.scheme())
                    .with_fixed_port(),
            )
        })
    }

    /// Chooses TLS for each address without a scheme if there are TLS settings, or if a login would
    /// otherwise leave this machine in plaintext.
    pub(crate) fn choose_schemes(&mut self) {
        let has_tls_settings = self.authorities.is_some() || self.credentials.certificate.is_some();
        let has_login = self.credentials.login.is_some();
        for server in &mut self.servers {
            let needs_tls = has_tls_settings || (has_login && !server.is_loopback());
            let scheme = if needs_tls {
                Scheme::Https
            } else {
                Scheme::Http
            };
            *server = server.clone().with_default_scheme(scheme);
        }
    }

    /// Returns a server on another machine to which a login would be sent in plaintext.
    pub(crate) fn exposed_server(&self) -> Option<&ServerAddress> {
        self.credentials.login.as_ref()?;
        let mut servers = self.servers.iter();
        servers.find(|server| !server.uses_tls() && !server.is_loopback())
    }
}

impl Overrides {
    /// Returns the target that results from overriding `stored`, and warnings for the user.
    pub(crate) fn apply_to(self, stored: Option<Target>) -> (Target, Vec<String>) {
        let mut warnings = Vec::new();
        let mut target = stored.unwrap_or_default();
        let origin = target.origin.clone().unwrap_or_default();
        if !target.covers(&self.servers) {
            if target.origin.take().is_some() {
                warnings.push(format!(
                    "--server or TRIMARAN_SERVER names a server that is not in {origin}, so the \
                     profile's servers and credentials are not used"
                ));
            }
            target.credentials = Credentials::default();
            target.binding = None;
            target.servers = self.servers;
        } else if !self.servers.is_empty() {
            let servers = self.servers.iter().filter_map(|server| target.find(server));
            target.servers = servers.collect();
        }
        if target.servers.is_empty() {
            target.servers = vec![ServerAddress::from_authority(DEFAULT_SERVER)];
        }
        target.authorities = self.authorities.or(target.authorities);
        let has_own_login = self.credentials.login.is_some();
        if !self.credentials.is_empty() || self.password.is_some() {
            target.origin = None;
        }
        target.credentials = merge(self.credentials, self.password, target.credentials);
        target.choose_schemes();
        match target.exposed_server().map(ServerAddress::url) {
            Some(url) if has_own_login => {
                warnings.push(format!("the login is sent to {url} without encryption"));
            }
            Some(url) => {
                warnings.push(format!(
                    "the login of {origin} is not used, because {url} is not encrypted"
                ));
                target.credentials.login = None;
            }
            None => {}
        }
        (target, warnings)
    }
}

/// Combines the credentials of the options with the stored ones. Naming a user, a token or a
/// certificate replaces the stored identity, so that the command cannot act as an administrator by
/// accident.
fn merge(own: Credentials, password: Option<Material>, stored: Credentials) -> Credentials {
    // Beside a login, a stored certificate only serves to establish the connection.
    let keeps_certificate = own.login.is_none() || stored.login.is_some();
    let stored_certificate = stored.certificate.filter(|_| keeps_certificate);
    let login = match (own.login, stored.login) {
        (None, _) if own.certificate.is_some() => None,
        (
            None,
            Some(Login::Password {
                user,
                password: stored,
            }),
        ) => Some(Login::Password {
            user,
            password: password.or(stored),
        }),
        (own, stored) => own.or(stored),
    };
    Credentials {
        login,
        certificate: own.certificate.or(stored_certificate),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn servers(text: &str) -> Vec<ServerAddress> {
        let items = text.split_terminator(',');
        items.map(|item| item.parse().unwrap()).collect()
    }

    fn login(user: &str, password: Option<&str>) -> Credentials {
        Credentials {
            login: Some(Login::Password {
                user: user.to_owned(),
                password: password.map(Material::inline),
            }),
            certificate: None,
        }
    }

    fn profile(urls: &str) -> Option<Target> {
        Some(Target {
            servers: servers(urls),
            authorities: None,
            credentials: login("admin", Some("stored")),
            origin: Some("profile 'prod'".to_owned()),
            binding: None,
        })
    }

    fn with_servers(urls: &str) -> Overrides {
        Overrides {
            servers: servers(urls),
            ..Overrides::default()
        }
    }

    #[test]
    fn stored_credentials_go_only_to_their_own_servers() {
        for (requested, expected, is_sent) in [
            ("", "https://a:1,https://127.0.0.1:2", true),
            ("a:1", "https://a:1", true),
            ("https://localhost:2", "https://localhost:2", true),
            ("http://a:1", "http://a:1", false),
            ("https://a:2", "https://a:2", false),
            ("https://a:1,https://b:1", "https://a:1,https://b:1", false),
        ] {
            let stored = profile("https://a:1,https://127.0.0.1:2");
            let (target, warnings) = with_servers(requested).apply_to(stored);
            assert_eq!(target.servers, servers(expected), "{requested}");
            assert_eq!(target.credentials.login.is_some(), is_sent, "{requested}");
            assert_eq!(warnings.is_empty(), is_sent, "{requested}");
        }
    }

    #[test]
    fn https_address_without_a_port_takes_that_of_the_profile() {
        for stored in ["https://a:443", "https://a:8082"] {
            let (target, _) = with_servers("https://a").apply_to(profile(stored));
            assert_eq!(
                (target.servers, target.credentials.user()),
                (servers(stored), Some("admin"))
            );
        }
    }

    #[test]
    fn stored_login_is_sent_in_plaintext_only_on_loopback() {
        let (local, _) = Overrides::default().apply_to(profile("http://[::1]:1"));
        assert_eq!(local.credentials, login("admin", Some("stored")));
        let (remote, warnings) = Overrides::default().apply_to(profile("http://a:1"));
        assert!(remote.credentials.is_empty());
        assert!(warnings[0].contains("not encrypted"), "{warnings:?}");
    }

    #[test]
    fn address_without_a_scheme_uses_tls_to_protect_a_login() {
        for (requested, expected, warning_count) in [
            ("", "http://127.0.0.1:8082", 0),
            ("a:1", "https://a:1", 0),
            ("http://a:1", "http://a:1", 1),
        ] {
            let overrides = Overrides {
                credentials: login("alice", Some("own")),
                ..with_servers(requested)
            };
            let (target, warnings) = overrides.apply_to(None);
            assert_eq!(target.servers, servers(expected));
            assert_eq!(target.credentials.user(), Some("alice"));
            assert_eq!(warnings.len(), warning_count, "{warnings:?}");
        }
        let (anonymous, _) = with_servers("a:1").apply_to(None);
        assert_eq!(anonymous.servers, servers("http://a:1"));
    }

    #[test]
    fn own_identity_replaces_the_stored_one() {
        let certificate = Credentials {
            login: None,
            certificate: Some(Material::File("alice.pem".into())),
        };
        for credentials in [login("alice", None), certificate] {
            let overrides = Overrides {
                credentials: credentials.clone(),
                ..Overrides::default()
            };
            let (target, _) = overrides.apply_to(profile("https://a:1"));
            assert_eq!((target.credentials, target.origin), (credentials, None));
        }
    }

    #[test]
    fn own_password_applies_to_the_stored_user() {
        let overrides = Overrides {
            password: Some(Material::inline("own")),
            ..Overrides::default()
        };
        let (target, _) = overrides.apply_to(profile("https://a:1"));
        assert_eq!(target.credentials, login("admin", Some("own")));
    }
}
