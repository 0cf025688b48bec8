//! Resolves Kafka's `listeners`, `advertised.listeners` and `listener.security.protocol.map` into
//! named listeners.
//!
//! The first HTTP listener, the first Kafka listener and the listener named `INTER_NODE` also have keys
//! of their own, such as `listeners.client`. Their entries in the lists are aliases of those keys.

use std::collections::BTreeMap;

use trimaran_config::{ConfigError, Settings, split_scheme};
use trimaran_security::SecurityProtocol;

pub(super) const LISTENERS: &str = "listeners";
pub(super) const ADVERTISED: &str = "advertised.listeners";
pub(super) const PROTOCOL_MAP: &str = "listener.security.protocol.map";
/// The name of the listener for other nodes.
pub const INTER_NODE: &str = "INTER_NODE";
/// The name of a controller's listener.
pub(super) const CONTROLLER: &str = "CONTROLLER";

/// The limits of a broker's registration.
const LISTENERS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 128;

/// The keys of a listener that can be configured outside the lists.
#[derive(Debug, Clone, Copy)]
pub(super) struct OwnKeys {
    pub(super) listen: &'static str,
    pub(super) advertised: &'static str,
}

pub(super) const HTTP_KEYS: OwnKeys = OwnKeys {
    listen: "listeners.client",
    advertised: "advertised.listeners.client",
};
pub(super) const KAFKA_KEYS: OwnKeys = OwnKeys {
    listen: "listeners.kafka",
    advertised: "advertised.listeners.kafka",
};
pub(super) const INTER_NODE_KEYS: OwnKeys = OwnKeys {
    listen: "listeners.inter_node",
    advertised: "advertised.listeners.inter_node",
};

/// `listener.security.protocol.map`: the protocols by listener name, in upper case.
#[derive(Debug, Default)]
pub(super) struct ProtocolMap(BTreeMap<String, SecurityProtocol>);

impl ProtocolMap {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let mut protocols = BTreeMap::new();
        for entry in settings.list::<String>(PROTOCOL_MAP)? {
            let invalid = |cause: &str| ConfigError::invalid(PROTOCOL_MAP, &entry, cause);
            let parts = entry.split_once(':');
            let (name, protocol) =
                parts.ok_or_else(|| invalid("expected NAME:PROTOCOL, such as OUTSIDE:SASL_SSL"))?;
            let name = name.trim().to_ascii_uppercase();
            if !is_valid_name(&name) {
                return Err(invalid(
                    "a listener's name consists of letters, digits, _ and -",
                ));
            }
            let protocol = protocol.parse().map_err(|cause: String| invalid(&cause))?;
            if protocols.insert(name, protocol).is_some() {
                return Err(invalid("the name occurs twice; keep one entry"));
            }
        }
        Ok(Self(protocols))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the protocol of the listener `name`. The names of the protocols need no entry.
    pub(super) fn protocol(&self, name: &str) -> Option<SecurityProtocol> {
        self.0.get(name).copied().or_else(|| name.parse().ok())
    }
}

fn is_valid_name(name: &str) -> bool {
    let is_valid_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_valid_char)
}

/// Returns whether `protocol` has neither TLS nor SASL.
pub(super) const fn is_plain(protocol: SecurityProtocol) -> bool {
    !protocol.uses_tls() && !protocol.uses_sasl()
}

/// A client listener whose addresses have not been parsed yet.
#[derive(Debug, Clone)]
pub(super) struct NamedListener {
    /// The name, in upper case.
    pub(super) name: String,
    pub(super) protocol: SecurityProtocol,
    /// The setting that contains `listen`.
    pub(super) key: &'static str,
    /// The listen address as written, or `None` if the listener exists by default.
    pub(super) listen: Option<String>,
    /// The setting that contains the advertised address, and that address as written.
    pub(super) advertised: Option<(&'static str, String)>,
}

impl NamedListener {
    /// Returns the listener that is named after `plain`. The map may assign it a secure protocol.
    fn by_default(plain: SecurityProtocol, keys: OwnKeys, map: &ProtocolMap) -> Self {
        let mapped = map.protocol(plain.name());
        Self {
            name: plain.name().to_owned(),
            protocol: mapped
                .filter(|it| it.is_http() == plain.is_http())
                .unwrap_or(plain),
            key: keys.listen,
            listen: None,
            advertised: None,
        }
    }
}

/// The client listeners of a broker.
#[derive(Debug)]
pub(super) struct NamedListeners {
    /// The first HTTP listener.
    pub(super) http: NamedListener,
    /// The first Kafka listener.
    pub(super) kafka: NamedListener,
    pub(super) others: Vec<NamedListener>,
}

impl NamedListeners {
    /// Reads the listeners, and replaces the two lists in `settings` with the listeners' own keys.
    pub(super) fn resolve(settings: &mut Settings, map: &ProtocolMap) -> Result<Self, ConfigError> {
        let mut listeners = Self {
            http: NamedListener::by_default(SecurityProtocol::Http, HTTP_KEYS, map),
            kafka: NamedListener::by_default(SecurityProtocol::Plaintext, KAFKA_KEYS, map),
            others: Vec::new(),
        };
        settings.expand_alias(LISTENERS, |list| listeners.add_listed(list, map))?;
        for (listener, keys) in listeners.with_own_keys() {
            apply_own_key(listener, keys.listen, settings, map)?;
        }
        listeners.check_names()?;
        settings.expand_alias(ADVERTISED, |list| listeners.add_advertised(list, map))?;
        for (listener, keys) in listeners.with_own_keys() {
            if let Some(text) = settings.optional::<String>(keys.advertised)? {
                check_advertised_scheme(listener, keys.advertised, &text)?;
                listener.advertised = Some((keys.advertised, text));
            }
        }
        Ok(listeners)
    }

    fn with_own_keys(&mut self) -> [(&mut NamedListener, OwnKeys); 2] {
        [(&mut self.http, HTTP_KEYS), (&mut self.kafka, KAFKA_KEYS)]
    }

    fn iter(&self) -> impl Iterator<Item = &NamedListener> {
        [&self.http, &self.kafka].into_iter().chain(&self.others)
    }

    /// Adds the entries of `listeners`, and returns those that have keys of their own.
    fn add_listed(&mut self, list: &str, map: &ProtocolMap) -> Result<Aliases, String> {
        let entries = split_entries(list)?;
        let is_kafka = |name: &str| {
            name != INTER_NODE && !map.protocol(name).is_some_and(SecurityProtocol::is_http)
        };
        let kafka_listeners = entries.iter().filter(|(name, _)| is_kafka(name)).count();
        let mut aliases = Aliases::new();
        for (name, text) in entries {
            if name == INTER_NODE {
                aliases.push((INTER_NODE_KEYS.listen, text.to_owned()));
                continue;
            }
            let (name, protocol) = match map.protocol(&name) {
                Some(protocol) => (name, protocol),
                None if map.is_empty() && kafka_listeners == 1 => unmapped_listener(name),
                None => return Err(missing_protocol(&name)),
            };
            let (first, keys) = match protocol.is_http() {
                true => (&mut self.http, HTTP_KEYS),
                false => (&mut self.kafka, KAFKA_KEYS),
            };
            let listener = NamedListener {
                name,
                protocol,
                key: LISTENERS,
                listen: Some(text.to_owned()),
                advertised: None,
            };
            if first.listen.is_none() {
                aliases.push((keys.listen, text.to_owned()));
                *first = listener;
            } else {
                self.others.push(listener);
            }
        }
        Ok(aliases)
    }

    /// Rejects a name that a list entry shares with a listener that is configured by its own key or
    /// exists by default.
    fn check_names(&self) -> Result<(), ConfigError> {
        for (index, listener) in self.iter().enumerate() {
            let name = &listener.name;
            if self.iter().take(index).any(|other| other.name == *name) {
                return Err(ConfigError::Unusable {
                    key: listener.key.to_owned(),
                    cause: format!("two listeners are named {name}; give each its own name"),
                });
            }
        }
        Ok(())
    }

    /// Assigns the entries of `advertised.listeners`, and returns those that have keys of their own.
    fn add_advertised(&mut self, list: &str, map: &ProtocolMap) -> Result<Aliases, String> {
        let mut aliases = Aliases::new();
        for (name, text) in split_entries(list)? {
            if let Some(other) = self.others.iter_mut().find(|other| other.name == name) {
                other.advertised = Some((ADVERTISED, text.to_owned()));
                continue;
            }
            // The names need not agree on a broker with one plaintext Kafka listener.
            let is_only_candidate = map.is_empty()
                && self.others.is_empty()
                && is_plain(self.kafka.protocol)
                && map
                    .protocol(&name)
                    .is_none_or(|it| it == SecurityProtocol::Plaintext);
            let keys = if name == INTER_NODE {
                INTER_NODE_KEYS
            } else if name == self.http.name || split_scheme(text).0.is_none() {
                HTTP_KEYS
            } else if name == self.kafka.name || is_only_candidate {
                KAFKA_KEYS
            } else {
                let names: Vec<&str> = self.iter().map(|it| it.name.as_str()).collect();
                return Err(format!(
                    "no listener is named {name}; use one of {}, {INTER_NODE}, or add it to \
                     '{LISTENERS}'",
                    names.join(", ")
                ));
            };
            if aliases.iter().any(|(key, _)| *key == keys.advertised) {
                return Err(format!(
                    "'{text}' is a second address for one listener; add a listener named {name} \
                     to '{LISTENERS}'"
                ));
            }
            aliases.push((keys.advertised, text.to_owned()));
        }
        Ok(aliases)
    }
}

/// The keys that the entries of a list stand for, with their values.
type Aliases = Vec<(&'static str, String)>;

/// Splits a list of listeners into the name and the text of each entry. An unnamed listener is HTTP,
/// as in a REST proxy's file.
fn split_entries(list: &str) -> Result<Vec<(String, &str)>, String> {
    let mut entries: Vec<(String, &str)> = Vec::new();
    for text in list.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        let name = split_scheme(text).0.unwrap_or("HTTP").to_ascii_uppercase();
        if name == CONTROLLER {
            return Err(format!(
                "'{text}' belongs in a controller's configuration file; trimaran-server runs \
                 both roles in one process"
            ));
        }
        if entries.iter().any(|(other, _)| *other == name) {
            return Err(format!(
                "two listeners are named {name}; give each its own name, and map the names to \
                 protocols in {PROTOCOL_MAP}"
            ));
        }
        // The two listeners that may exist by default count too.
        if entries.len() + 2 >= LISTENERS_MAX {
            return Err(format!("a broker has at most {LISTENERS_MAX} listeners"));
        }
        entries.push((name, text));
    }
    Ok(entries)
}

/// Returns the name and protocol of the only Kafka listener of a broker without a protocol map.
fn unmapped_listener(name: String) -> (String, SecurityProtocol) {
    let protocol = SecurityProtocol::Plaintext;
    match is_valid_name(&name) && name != INTER_NODE {
        true => (name, protocol),
        false => (protocol.name().to_owned(), protocol),
    }
}

fn missing_protocol(name: &str) -> String {
    format!(
        "the listener {name} has no protocol; add it to {PROTOCOL_MAP}, for example as \
         {name}:PLAINTEXT or {name}:SASL_SSL"
    )
}

/// Applies `listeners.client` or `listeners.kafka`. An address without a scheme keeps the name and the
/// protocol from `listeners`, so that overriding an address never turns security off.
fn apply_own_key(
    listener: &mut NamedListener,
    key: &'static str,
    settings: &Settings,
    map: &ProtocolMap,
) -> Result<(), ConfigError> {
    let text: Option<String> = settings.optional(key)?;
    let Some(text) = text.filter(|text| listener.listen.as_ref() != Some(text)) else {
        return Ok(());
    };
    if let Some(name) = split_scheme(&text).0.map(str::to_ascii_uppercase) {
        let is_http = listener.protocol.is_http();
        let invalid = |cause: String| ConfigError::invalid(key, &text, cause);
        (listener.name, listener.protocol) = match map.protocol(&name) {
            Some(protocol) if protocol.is_http() == is_http => (name, protocol),
            Some(protocol) if !is_plain(protocol) => {
                return Err(invalid(format!(
                    "{protocol} is not a protocol of this listener; {} takes HTTP or HTTPS, and {} \
                     takes Kafka's protocols",
                    HTTP_KEYS.listen, KAFKA_KEYS.listen
                )));
            }
            None if !map.is_empty() => return Err(invalid(missing_protocol(&name))),
            // The key determines the kind of listener, whichever plain scheme the address has.
            _ if is_http => ("HTTP".to_owned(), SecurityProtocol::Http),
            None => unmapped_listener(name),
            Some(_) => ("PLAINTEXT".to_owned(), SecurityProtocol::Plaintext),
        };
    }
    (listener.key, listener.listen) = (key, Some(text));
    Ok(())
}

/// Rejects an advertised address that promises security which the listener does not have.
fn check_advertised_scheme(
    listener: &NamedListener,
    key: &str,
    text: &str,
) -> Result<(), ConfigError> {
    let scheme = split_scheme(text).0.unwrap_or_default();
    let (name, protocol) = (&listener.name, listener.protocol);
    match scheme.parse::<SecurityProtocol>() {
        Ok(promised) if !is_plain(promised) && promised != protocol && promised.name() != name => {
            let cause = format!("the listener's protocol is {protocol}; use the prefix {name}://");
            Err(ConfigError::invalid(key, text, cause))
        }
        _ => Ok(()),
    }
}
