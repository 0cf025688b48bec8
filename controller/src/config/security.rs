//! [`SecurityConfig`]: the TLS settings of a controller's listener, its super users and its audit
//! log.

use trimaran_config::{ConfigError, Settings, split_scheme};
use trimaran_logging::AuditDestination;
use trimaran_security::{NodeTrust, Principal, PrincipalMapping, SecurityProtocol};
use trimaran_transport::TlsSettings;
use trimaran_types::ControllerId;

/// The name of the listener, unless the configuration gives it another one.
const LISTENER_NAME_DEFAULT: &str = "CONTROLLER";
const LISTENER_NAMES: &str = "controller.listener.names";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const SUPER_USERS: &str = "super.users";
const MAPPING_RULES: &str = "ssl.principal.mapping.rules";

/// The security settings of a controller. The default is a plaintext listener without an audit log.
#[derive(Debug, Clone, Default)]
pub struct SecurityConfig {
    /// The `ssl.*` settings of the listener and of connections to other nodes. `None` without a
    /// keystore.
    pub tls: Option<TlsSettings>,
    /// The rules for credentials that name no node, which only a configuration for Kafka has.
    pub trust: Option<NodeTrust>,
    /// `super.users`: the operators whose certificates give access to views and administrative
    /// changes.
    pub super_users: Vec<Principal>,
    /// `ssl.principal.mapping.rules`: derives an operator's principal from the certificate's subject.
    pub principal_mapping: PrincipalMapping,
    /// `audit.log`: the default is the standard output with TLS, and no audit log without.
    pub audit_log: AuditDestination,
}

impl SecurityConfig {
    /// Reads the security settings of controller `node_id`. It opens no file.
    ///
    /// # Errors
    /// Fails if a value is invalid, or if the settings disagree on whether the listener uses TLS.
    pub(super) fn from_settings(
        settings: &Settings,
        node_id: ControllerId,
    ) -> Result<Self, ConfigError> {
        let listener = DeclaredListener::from_settings(settings)?;
        let tls = TlsSettings::from_settings(settings, &listener.name)?;
        listener.check_protocol(tls.is_some())?;
        if tls.is_some() {
            check_client_auth(settings, &listener.name)?;
        }
        let super_users = super_users(settings)?;
        let mapping = settings.optional_for_listener(&listener.name, MAPPING_RULES)?;
        for (key, is_set) in [
            (SUPER_USERS, !super_users.is_empty()),
            (MAPPING_RULES, mapping.is_some()),
        ] {
            if is_set && tls.is_none() {
                return Err(ConfigError::Unusable {
                    key: key.to_owned(),
                    cause: "a controller identifies operators by their certificates; set \
                            ssl.keystore.location and ssl.truststore.location, or remove this key"
                        .to_owned(),
                });
            }
        }
        if tls.is_some() && i32::try_from(node_id.0).is_err() {
            let cause = format!("a node certificate can name ids up to {}", i32::MAX);
            return Err(ConfigError::invalid("node.id", &node_id.to_string(), cause));
        }
        let audit_default = match tls {
            Some(_) => AuditDestination::Stdout,
            None => AuditDestination::Off,
        };
        Ok(Self {
            tls,
            trust: None,
            super_users,
            principal_mapping: mapping.unwrap_or_default(),
            audit_log: settings.or("audit.log", audit_default)?,
        })
    }

    /// Returns whether the listener accepts only TLS, so that it may be reachable from other
    /// machines without `allow_insecure`.
    pub(crate) fn requires_tls(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| !tls.allow_plaintext)
    }
}

/// Rejects `ssl.client.auth = none`, which a controller cannot honour.
fn check_client_auth(settings: &Settings, listener: &str) -> Result<(), ConfigError> {
    let key = settings.listener_key(listener, "ssl.client.auth");
    match settings.peek(&key) {
        Some(value) if value.trim().eq_ignore_ascii_case("none") => {
            let cause =
                "a controller with TLS identifies every caller by its certificate; remove this key";
            Err(ConfigError::invalid(&key, value, cause))
        }
        _ => Ok(()),
    }
}

/// As in Kafka, semicolons separate the principals, because a subject contains commas.
fn super_users(settings: &Settings) -> Result<Vec<Principal>, ConfigError> {
    let text: String = settings.optional(SUPER_USERS)?.unwrap_or_default();
    let principals = text
        .split(';')
        .map(str::trim)
        .filter(|item| !item.is_empty());
    let principals: Result<Vec<Principal>, _> = principals.map(str::parse).collect();
    principals.map_err(|cause| ConfigError::invalid(SUPER_USERS, text.as_str(), cause))
}

/// The listener as Kafka's settings describe it.
struct DeclaredListener {
    name: String,
    /// The protocol, and the key that states it. Without one, the keystore decides.
    protocol: Option<(SecurityProtocol, &'static str)>,
}

impl DeclaredListener {
    fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let listeners: String = settings.optional("listeners")?.unwrap_or_default();
        let scheme = split_scheme(&listeners).0;
        let names: Vec<String> = settings.list(LISTENER_NAMES)?;
        let is_listed = |scheme: &str| names.iter().any(|name| name.eq_ignore_ascii_case(scheme));
        if let Some(scheme) = scheme.filter(|scheme| !names.is_empty() && !is_listed(scheme)) {
            let cause = format!("it must include {scheme}, the name in 'listeners'");
            return Err(ConfigError::invalid(
                LISTENER_NAMES,
                &names.join(","),
                cause,
            ));
        }
        let scheme_protocol = scheme.and_then(|scheme| scheme.parse().ok());
        // A scheme such as `https` only states the protocol, unless it is declared as a name.
        let name = scheme
            .filter(|scheme| scheme_protocol.is_none() || is_listed(scheme))
            .or(names.first().map(String::as_str))
            .unwrap_or(LISTENER_NAME_DEFAULT);
        let mapped = mapped_protocol(settings, name)?.map(|protocol| (protocol, PROTOCOL_MAP));
        Ok(Self {
            name: name.to_owned(),
            protocol: mapped.or(scheme_protocol.map(|protocol| (protocol, "listeners"))),
        })
    }

    fn check_protocol(&self, has_keystore: bool) -> Result<(), ConfigError> {
        let Some((protocol, key)) = self.protocol else {
            return Ok(());
        };
        let remedy = if protocol.uses_sasl() {
            "this program authenticates nodes with certificates, not with SASL; use SSL, or run \
             trimaran-server with Kafka's configuration"
        } else if protocol.uses_tls() && !has_keystore {
            "there is no keystore; set ssl.keystore.location and ssl.truststore.location"
        } else if !protocol.uses_tls() && has_keystore {
            "a controller with a keystore uses TLS; use SSL, with ssl.allow.plaintext = true while \
             other nodes have no certificate"
        } else {
            return Ok(());
        };
        Err(ConfigError::Unusable {
            key: key.to_owned(),
            cause: format!("the controller's listener is {protocol}, but {remedy}"),
        })
    }
}

/// Returns the protocol of the listener `name` in the protocol map, which may also describe the
/// listeners of brokers.
fn mapped_protocol(
    settings: &Settings,
    name: &str,
) -> Result<Option<SecurityProtocol>, ConfigError> {
    let mut found = None;
    for entry in settings.list::<String>(PROTOCOL_MAP)? {
        let invalid = |cause: String| ConfigError::invalid(PROTOCOL_MAP, entry.as_str(), cause);
        let (listener, protocol) = entry
            .split_once(':')
            .ok_or_else(|| invalid("expected NAME:PROTOCOL, such as CONTROLLER:SSL".to_owned()))?;
        let protocol = protocol.parse().map_err(invalid)?;
        if listener.trim().eq_ignore_ascii_case(name) && found.replace(protocol).is_some() {
            return Err(invalid(format!("{name} is listed twice")));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ControllerConfig;

    const STORES: &str = "ssl.keystore.location=node.pem\nssl.truststore.location=ca.pem\n";

    fn read(lines: &str) -> Result<SecurityConfig, ConfigError> {
        let text =
            format!("node.id=1\nlog.dirs=/data\ncontroller.quorum.voters=1@c1:9093\n{lines}\n");
        Ok(ControllerConfig::from_settings(Settings::parse(&text, &[])?)?.security)
    }

    #[test]
    fn keystore_switches_on_tls_and_the_audit_log() {
        let plaintext = read("listeners=PLAINTEXT://:9093").unwrap();
        assert!(plaintext.tls.is_none() && !plaintext.requires_tls());
        assert_eq!(plaintext.audit_log, AuditDestination::Off);
        let secure = read(STORES).unwrap();
        assert!(secure.requires_tls());
        assert_eq!(secure.audit_log, AuditDestination::Stdout);
        let migrating = read(&format!("{STORES}ssl.allow.plaintext=true\naudit.log=off")).unwrap();
        assert!(migrating.tls.is_some() && !migrating.requires_tls());
        assert_eq!(migrating.audit_log, AuditDestination::Off);
    }

    #[test]
    fn kafka_spellings_of_a_tls_listener_are_accepted() {
        let rows = [
            ("listeners=SSL://:9093", "controller"),
            ("listeners=https://c1:9093", "controller"),
            (
                "listeners=SSL://:9093\ncontroller.listener.names=SSL",
                "ssl",
            ),
            (
                "listeners=QUORUM://:9093\nlistener.security.protocol.map=QUORUM:SSL",
                "quorum",
            ),
            (
                "listeners=CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n\
                 listener.security.protocol.map=CONTROLLER:SSL,OUTSIDE:SASL_SSL\n\
                 ssl.client.auth=required",
                "controller",
            ),
        ];
        for (lines, name) in rows {
            let stores = STORES.replace("ssl.", &format!("listener.name.{name}.ssl."));
            let config = read(&format!("{stores}{lines}"));
            assert!(
                config.as_ref().is_ok_and(SecurityConfig::requires_tls),
                "{lines}: {config:?}"
            );
        }
    }

    #[test]
    fn super_users_are_separated_by_semicolons() {
        let config = read(&format!("{STORES}super.users=User:CN=a,O=b; User:c;")).unwrap();
        assert_eq!(config.super_users, ["CN=a,O=b", "c"].map(Principal::user));
    }

    #[test]
    fn contradictory_settings_are_rejected_with_a_remedy() {
        let rows = [
            ("", "listeners=SSL://:9093", "there is no keystore"),
            (
                "",
                "listener.security.protocol.map=CONTROLLER:SSL",
                "there is no keystore",
            ),
            ("", "super.users=User:a", "by their certificates"),
            (
                "",
                "ssl.principal.mapping.rules=DEFAULT",
                "by their certificates",
            ),
            (
                STORES,
                "listeners=PLAINTEXT://:9093",
                "ssl.allow.plaintext = true",
            ),
            (
                STORES,
                "listener.security.protocol.map=CONTROLLER:SASL_SSL",
                "not with SASL",
            ),
            (
                STORES,
                "listener.security.protocol.map=SSL",
                "NAME:PROTOCOL",
            ),
            (
                STORES,
                "listener.security.protocol.map=CONTROLLER:SSL,controller:SSL",
                "twice",
            ),
            (
                STORES,
                "listeners=A://:9093\ncontroller.listener.names=B",
                "must include A",
            ),
            (STORES, "ssl.client.auth=none", "identifies every caller"),
            (STORES, "super.users=alice", "as in User:alice"),
        ];
        for (stores, lines, expected) in rows {
            let error = read(&format!("{stores}{lines}")).unwrap_err().to_string();
            assert!(error.contains(expected), "{lines}: {error}");
        }
    }
}
