//! [`NodeProtection`]: derives the protection of the connections between nodes from Kafka's two protocols.
//!
//! All nodes use the protocol of the controllers' listener. If that has no TLS, brokers add what the
//! inter-broker listener has beyond it, so that records are never less protected than in Kafka.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use trimaran_broker::server::config::{INTER_NODE, NodeSecurityConfig};
use trimaran_config::{ConfigError, jaas, listener_prefix};
use trimaran_security::kerberos::KerberosConfig;
use trimaran_security::{NodeLogin, NodeTrust, Principal, Secret, SecurityProtocol};

use super::listeners::{Listeners, PROTOCOL_MAP};
use super::security;
use super::topology::Topology;
use super::values::{Values, unusable};

const CONTROLLER_MECHANISM: &str = "sasl.mechanism.controller.protocol";
const BROKER_MECHANISM: &str = "sasl.mechanism.inter.broker.protocol";
const HOST_CHECK: &str = "ssl.endpoint.identification.algorithm";
const MAPPING_RULES: &str = "ssl.principal.mapping.rules";
const CLIENT_AUTH: &str = "ssl.client.auth";

/// How a node's connections to other nodes are protected.
#[derive(Default)]
pub(super) struct NodeProtection {
    /// Whether the controllers' listener has TLS, or `None` if the keystore decides.
    pub(super) controllers_use_tls: Option<bool>,
    /// Whether the brokers' inter-node listener has TLS, or `None` if the keystore decides.
    pub(super) brokers_use_tls: Option<bool>,
    trust: Option<NodeTrust>,
    /// The controllers' protocol, if brokers add to it.
    weaker_protocol: Option<SecurityProtocol>,
}

impl NodeProtection {
    /// Returns the protection by certificates that name nodes, which is all that a TOML file can have.
    pub(super) fn named(listeners: &Listeners, topology: &Topology) -> Result<Self, ConfigError> {
        if listeners
            .controller_protocol()
            .is_some_and(SecurityProtocol::uses_sasl)
        {
            let cause = format!(
                "SASL between nodes needs Kafka's properties or variables; use {}:SSL, with \
                 certificates from 'trimaran certs create-node'",
                listeners.controller_name()
            );
            return Err(unusable(PROTOCOL_MAP, cause));
        }
        let uses_tls = listeners.nodes_use_tls(topology.roles);
        Ok(Self {
            controllers_use_tls: uses_tls,
            brokers_use_tls: uses_tls,
            ..Self::default()
        })
    }

    /// Takes the settings of Kafka's connections between nodes. `scram_passwords` are those of the
    /// initial users. Without `serves_brokers`, the inter-node listener stays on loopback.
    pub(super) fn take(
        values: &mut Values,
        listeners: &Listeners,
        topology: &Topology,
        scram_passwords: &BTreeMap<String, Secret>,
        serves_brokers: bool,
    ) -> Result<Self, ConfigError> {
        let Some(uses_tls) = listeners.nodes_use_tls(topology.roles) else {
            return Ok(Self::default());
        };
        let (name, declared) = (listeners.controller_name(), listeners.controller_protocol());
        let is_sasl = declared.is_some_and(SecurityProtocol::uses_sasl);
        let inter_broker = listeners.protected_inter_broker(values)?;
        let inter_broker = inter_broker.filter(|_| topology.roles.has_broker());
        let broker_login = inter_broker.filter(|(_, protocol)| protocol.uses_sasl());
        let broker_login =
            broker_login.map(|(name, _)| login(values, name, BROKER_MECHANISM, scram_passwords));
        let added = inter_broker.filter(|_| serves_brokers && !uses_tls);
        let added_tls = added.filter(|(_, protocol)| protocol.uses_tls());
        let mut trust = trust(values, added_tls.map_or(name, |(name, _)| name))?;
        // Kafka would reject such a controller listener, so nothing says that clients may use it.
        trust.admits_everyone &= declared.is_some();
        if is_sasl {
            let mut login = login(values, name, CONTROLLER_MECHANISM, scram_passwords);
            if topology.is_single_node {
                login = login.or_else(|_| Ok(Credentials::Password(random_login())));
            }
            add_login(
                &mut trust,
                values,
                login?,
                broker_login.and_then(Result::ok),
            );
        } else if let Some(login) = broker_login.filter(|_| added.is_some()) {
            add_login(&mut trust, values, login?, None);
        }
        if let Some((name, _)) = added_tls {
            copy_stores(values, name);
        }
        take_controller_settings(values, listeners, topology, uses_tls);
        let is_weaker = added_tls.is_some() || (!is_sasl && trust.logs_in());
        let is_protected = uses_tls || added_tls.is_some() || trust.logs_in();
        Ok(Self {
            controllers_use_tls: Some(uses_tls),
            brokers_use_tls: Some(uses_tls || added_tls.is_some()),
            trust: is_protected.then_some(trust),
            weaker_protocol: is_weaker.then(|| declared.unwrap_or(SecurityProtocol::Plaintext)),
        })
    }

    /// Returns whether brokers log in to each other.
    pub(super) fn brokers_log_in(&self) -> bool {
        self.trust.as_ref().is_some_and(NodeTrust::logs_in)
    }

    /// Returns the rules of the controller's listener.
    pub(super) fn controller_trust(&self) -> Option<NodeTrust> {
        let is_protected = self.weaker_protocol.is_none_or(SecurityProtocol::uses_sasl);
        self.trust.clone().filter(|_| is_protected)
    }

    /// Completes the broker's parsed settings.
    pub(super) fn apply(&self, config: &mut NodeSecurityConfig) {
        config.trust.clone_from(&self.trust);
        config.controller_protocol = self.weaker_protocol;
    }
}

/// Returns the name of `key` for `listener`: with its prefix if that is set, even to the empty value.
fn listener_key(values: &Values, listener: &str, key: &str) -> String {
    let own = format!("{}{key}", listener_prefix(listener));
    Some(own)
        .filter(|it| values.precedence(it).is_some())
        .unwrap_or_else(|| key.to_owned())
}

/// Returns the rules for the certificates of `listener`. They admit no caller that Kafka would deny.
fn trust(values: &Values, listener: &str) -> Result<NodeTrust, ConfigError> {
    let get = |key| values.get(&listener_key(values, listener, key));
    let text = values.get("super.users").unwrap_or_default();
    let text = text
        .replace(",User:", ";User:")
        .replace(", User:", ";User:");
    let names = text
        .split(';')
        .filter_map(|it| it.trim().strip_prefix("User:"));
    let super_users: BTreeSet<Principal> = names.map(Principal::user).collect();
    let is_anonymous = get(CLIENT_AUTH).is_none_or(|it| it.eq_ignore_ascii_case("none"));
    let admits_everyone = security::names_no_authorizer(values)
        || (is_anonymous && super_users.contains(&Principal::user("ANONYMOUS")))
        || (super_users.is_empty() && values.is_true("allow.everyone.if.no.acl.found"));
    let mapping = get(MAPPING_RULES).map(|text| {
        text.parse()
            .map_err(|cause| ConfigError::invalid(MAPPING_RULES, text, cause))
    });
    let host_check = listener_key(values, listener, HOST_CHECK);
    Ok(NodeTrust {
        super_users,
        admits_everyone,
        mapping: mapping.transpose()?.unwrap_or_default(),
        skips_host_check: values.precedence(&host_check).is_some() && !values.has(&host_check),
        login: None,
        kerberos: None,
    })
}

/// The means by which a node logs in to others.
enum Credentials {
    Password(NodeLogin),
    Keytab(KerberosConfig),
}

/// Returns the credentials of `listener` for the mechanism that `mechanism_key` names. Kafka's default,
/// GSSAPI, applies only if the listener has a keytab and no password.
fn login(
    values: &Values,
    listener: &str,
    mechanism_key: &str,
    scram_passwords: &BTreeMap<String, Secret>,
) -> Result<Credentials, ConfigError> {
    let password = password_login(values, listener, mechanism_key, scram_passwords);
    security::with_kerberos_settings(values, listener, |kerberos| {
        let uses_kerberos = match values.get(mechanism_key) {
            Some(mechanism) => mechanism.eq_ignore_ascii_case("GSSAPI"),
            None => password.is_err() && kerberos.has_keytab(),
        };
        match uses_kerberos {
            true => kerberos.read().map(Credentials::Keytab),
            false => password.map(Credentials::Password),
        }
    })
}

/// Returns the passwords in the JAAS entry of `listener`, for the mechanism that `mechanism_key` names.
fn password_login(
    values: &Values,
    listener: &str,
    mechanism_key: &str,
    scram_passwords: &BTreeMap<String, Secret>,
) -> Result<NodeLogin, ConfigError> {
    let mechanism = values.get(mechanism_key).unwrap_or("PLAIN");
    let mechanism = mechanism.to_ascii_lowercase();
    let specific = format!("{}{mechanism}.sasl.jaas.config", listener_prefix(listener));
    let key = match values.has(&specific) {
        true => specific.clone(),
        false => listener_key(values, listener, "sasl.jaas.config"),
    };
    let text = values.get(&key).unwrap_or_default();
    let invalid = |cause| unusable(&key, cause);
    let credentials = jaas::own_credentials(text).map_err(invalid)?;
    let (user, password) = credentials.ok_or_else(|| ConfigError::Missing {
        key: specific,
        purpose: format!(
            "nodes log in to each other on {listener}, so it needs a username and a password, or \
             for OAUTHBEARER the clientId and clientSecret that all nodes share"
        ),
    })?;
    let users = jaas::plain_users(text).map_err(invalid)?.into_iter();
    Ok(NodeLogin {
        user,
        password: Secret::new(password),
        other_users: match mechanism.starts_with("scram") {
            true => scram_passwords.clone(),
            false => users.map(|(name, it)| (name, Secret::new(it))).collect(),
        },
    })
}

/// Returns credentials that only the two roles of this process have.
fn random_login() -> NodeLogin {
    NodeLogin {
        user: "node".to_owned(),
        password: Secret::new(format!("{:032x}", rand::random::<u128>())),
        other_users: BTreeMap::new(),
    }
}

/// Sets the node's login. Other brokers may also use the users of `inter_broker`.
fn add_login(
    trust: &mut NodeTrust,
    values: &mut Values,
    credentials: Credentials,
    inter_broker: Option<Credentials>,
) {
    match credentials {
        Credentials::Keytab(config) => trust.kerberos = Some(Arc::new(config)),
        Credentials::Password(mut login) => {
            if let Some(Credentials::Password(other)) = inter_broker {
                trust.super_users.insert(Principal::user(&other.user));
                let users = [(other.user, other.password)].into_iter();
                for (name, password) in users.chain(other.other_users) {
                    login.other_users.entry(name).or_insert(password);
                }
            }
            trust.login = Some(login);
        }
    }
    // Nodes nearly always share a user, so they need none of the exceptions for certificates.
    trust.admits_everyone = security::names_no_authorizer(values);
    values.take(CONTROLLER_MECHANISM);
    values.take(BROKER_MECHANISM);
}

/// Gives the inter-node listener the TLS settings of `listener`, unless it has its own.
fn copy_stores(values: &mut Values, listener: &str) {
    let (prefix, own_prefix) = (listener_prefix(listener), listener_prefix(INTER_NODE));
    let copies = values.iter().filter_map(|(key, entry)| {
        let setting = key.strip_prefix(&prefix)?;
        let is_store = setting.starts_with("ssl.") && setting != CLIENT_AUTH;
        is_store.then(|| (format!("{own_prefix}{setting}"), entry.clone()))
    });
    for (key, entry) in copies.collect::<Vec<_>>() {
        if !values.has(&key) {
            values.insert(&key, entry);
        }
    }
}

/// Removes the settings of the controllers' listener that its parser does not take: those of SASL,
/// those of TLS if it has none, and a waiver of certificates, which nodes always present.
fn take_controller_settings(
    values: &mut Values,
    listeners: &Listeners,
    topology: &Topology,
    uses_tls: bool,
) {
    let prefix = listener_prefix(listeners.controller_name());
    let has_stores = uses_tls || values.has("ssl.allow.plaintext");
    let is_unused = |key: &str| match key.strip_prefix(&prefix) {
        Some(CLIENT_AUTH) => true,
        Some(setting) if setting.starts_with("ssl.") => !has_stores,
        Some(setting) => setting.contains("sasl."),
        None => key == CLIENT_AUTH && !topology.roles.has_broker(),
    };
    let keys = values.iter().map(|(key, _)| key.to_owned());
    for key in keys.filter(|it| is_unused(it)).collect::<Vec<_>>() {
        values.take(&key);
    }
}
