//! [`Listeners`]: divides Kafka's listeners between the roles, and places the two that Kafka lacks.
//!
//! Every listener of a Kafka broker serves clients, the inter-broker one included. Trimaran's brokers
//! replicate over a port of their own, which follows the inter-broker listener unless it is declared.
//! The HTTP listener follows the Kafka listeners. Neither is ever more exposed than the listeners
//! that the operator declared.

use trimaran_broker::server::config::{
    HTTP_AUTHENTICATION, INTER_NODE, ListenerAddresses, ListenersConfig, NodeSecurityConfig,
};
use trimaran_config::{Address, ConfigError, listener_prefix, split_scheme};
use trimaran_security::SecurityProtocol;

use super::host::Host;
use super::nodes::NodeProtection;
use super::topology::{Roles, Topology};
use super::values::{Source, Values, elements, unusable};

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
pub(super) const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const CONTROLLER_NAMES: &str = "controller.listener.names";
const INTER_BROKER_NAME: &str = "inter.broker.listener.name";
const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
const HTTP_KEY: &str = "listeners.client";
const KAFKA_KEY: &str = "listeners.kafka";
const INTER_NODE_KEY: &str = "listeners.inter_node";

pub(super) const CONTROLLER_PORT: u16 = 9093;
const KAFKA_PORT: u16 = 9092;
const HTTP_PORT: u16 = 8082;
const INTER_NODE_PORT: u16 = 8083;
/// The inter-node port of a single node, beside which Kafka Connect often runs on its default port, 8083.
const SINGLE_INTER_NODE_PORT: u16 = 9083;

/// One element of `listeners` or `advertised.listeners`.
#[derive(Debug, Clone)]
struct Listener {
    /// The name in upper case. An element without one is an HTTP listener.
    name: String,
    /// The element as written.
    text: String,
}

impl Listener {
    fn new(text: &str) -> Self {
        Self {
            name: split_scheme(text).0.unwrap_or("HTTP").to_ascii_uppercase(),
            text: text.to_owned(),
        }
    }

    /// Returns the address, or `None` if it is invalid, which the role's parser then reports.
    fn address(&self, default_port: u16) -> Option<Address> {
        Address::parse_listen(split_scheme(&self.text).1, default_port).ok()
    }
}

/// `listeners` or `advertised.listeners`.
struct List {
    listeners: Vec<Listener>,
    source: Source,
}

impl List {
    fn take(values: &mut Values, key: &str) -> Self {
        let entry = values.take(key);
        let text = entry.as_ref().map_or("", |entry| entry.value.as_str());
        Self {
            listeners: elements(text).map(Listener::new).collect(),
            source: entry.map_or(Source::File, |entry| entry.source),
        }
    }

    fn find(&self, name: &str) -> Option<&Listener> {
        self.listeners.iter().find(|it| it.name == name)
    }
}

/// The listeners of a node, as Kafka's settings declare them.
pub(super) struct Listeners {
    listen: List,
    advertised: List,
    /// The elements of the protocol map, each with its listener's name in upper case.
    protocols: Vec<(String, String)>,
    controller_names: Vec<String>,
    inter_broker_name: Option<String>,
    inter_broker_protocol: Option<SecurityProtocol>,
}

/// The listeners that the operator did not declare. They are completed after the broker's
/// configuration has been parsed.
#[derive(Debug, Default)]
pub(super) struct Implied {
    is_single_node: bool,
    has_http: bool,
    /// Whether the operator has chosen the logins of the HTTP listener.
    has_http_logins: bool,
    has_inter_node: bool,
    /// The advertised address of the inter-broker listener, if the inter-node listener follows it.
    inter_broker: Option<Address>,
    /// Whether the inter-node listener has the broker's own default address, but the port of a single node.
    replaces_inter_node_port: bool,
}

impl Listeners {
    /// Takes the settings that declare listeners from `values`.
    pub(super) fn take(values: &mut Values) -> Result<Self, ConfigError> {
        let mut take = |key| values.take(key).map(|entry| entry.value);
        let map = take(PROTOCOL_MAP).unwrap_or_default();
        let name_of = |it: &str| {
            it.split(':')
                .next()
                .unwrap_or(it)
                .trim()
                .to_ascii_uppercase()
        };
        let names = take(CONTROLLER_NAMES).unwrap_or_else(|| "CONTROLLER".to_owned());
        let inter_broker_name = take(INTER_BROKER_NAME).map(|it| it.to_ascii_uppercase());
        let protocol = take(INTER_BROKER_PROTOCOL).map(|text| {
            let invalid = |cause: String| ConfigError::invalid(INTER_BROKER_PROTOCOL, &text, cause);
            text.parse().map_err(invalid)
        });
        Ok(Self {
            protocols: elements(&map)
                .map(|it| (name_of(it), it.to_owned()))
                .collect(),
            controller_names: elements(&names).map(str::to_ascii_uppercase).collect(),
            inter_broker_name,
            inter_broker_protocol: protocol.transpose()?,
            listen: List::take(values, LISTENERS),
            advertised: List::take(values, ADVERTISED),
        })
    }

    /// Applies the defaults of Kafka's images: a container listens on all of its addresses.
    pub(super) fn apply_container_defaults(&mut self, values: &Values, roles: Roles) {
        let has_own_keys = values.has(KAFKA_KEY) || values.has(HTTP_KEY);
        if !roles.has_broker() || self.has_broker_listener() || has_own_keys {
            return;
        }
        let advertised = self.advertised.listeners.iter();
        let advertised = advertised.filter(|it| !self.controller_names.contains(&it.name));
        let on_all_addresses = |it: &Listener| {
            let port = it.address(KAFKA_PORT)?.port();
            Some(Listener::new(&format!("{}://:{port}", it.name)))
        };
        let mut listeners: Vec<Listener> = advertised.filter_map(on_all_addresses).collect();
        if listeners.is_empty() {
            listeners.push(Listener::new("PLAINTEXT://:9092"));
            if roles == Roles::Combined && !values.has("advertised.listeners.kafka") {
                let published = Listener::new("PLAINTEXT://localhost:9092");
                self.advertised.listeners.push(published);
            }
        }
        self.listen.listeners.extend(listeners);
    }

    pub(super) fn is_controller_name(&self, name: &str) -> bool {
        self.controller_names
            .iter()
            .any(|it| it.eq_ignore_ascii_case(name))
    }

    fn of_controller<'a>(&'a self, list: &'a List) -> impl Iterator<Item = &'a Listener> {
        list.listeners
            .iter()
            .filter(|it| self.is_controller_name(&it.name))
    }

    fn of_broker<'a>(&'a self, list: &'a List) -> impl Iterator<Item = &'a Listener> {
        list.listeners
            .iter()
            .filter(|it| !self.is_controller_name(&it.name))
    }

    pub(super) fn has_controller_listener(&self) -> bool {
        self.of_controller(&self.listen).next().is_some()
    }

    pub(super) fn has_broker_listener(&self) -> bool {
        self.of_broker(&self.listen).next().is_some()
    }

    pub(super) fn controller_listen_address(&self) -> Option<Address> {
        self.of_controller(&self.listen)
            .next()?
            .address(CONTROLLER_PORT)
    }

    pub(super) fn controller_advertised_address(&self) -> Option<Address> {
        let address = self
            .of_controller(&self.advertised)
            .next()?
            .address(CONTROLLER_PORT);
        address.filter(|it| !it.is_wildcard())
    }

    /// Returns whether other machines can reach the controller's listener.
    pub(super) fn is_controller_exposed(&self) -> bool {
        self.controller_listen_address()
            .is_some_and(|it| !is_loopback(&it))
    }

    /// Returns an advertised host of the broker that is a name of this machine.
    pub(super) fn own_advertised_host(&self, host: &dyn Host) -> Option<String> {
        let addresses = self
            .of_broker(&self.advertised)
            .filter_map(|it| it.address(0));
        let mut names = addresses.map(|it| it.host().to_owned());
        names.find(|it| host.is_own_name(it))
    }

    fn is_port_declared(&self, port: u16) -> bool {
        let mut addresses = self.listen.listeners.iter().filter_map(|it| it.address(0));
        addresses.any(|it| it.port() == port)
    }

    /// Returns the first port from `port` on that no declared listener has.
    pub(super) fn unused_port(&self, port: u16) -> u16 {
        let mut ports = port..u16::MAX;
        ports.find(|it| !self.is_port_declared(*it)).unwrap_or(port)
    }

    /// Returns the protocol that the map or the name itself gives the listener `name`.
    fn protocol(&self, name: &str) -> Option<SecurityProtocol> {
        let element = self.protocols.iter().find(|(mapped, _)| mapped == name);
        let mapped = element.and_then(|(_, text)| text.split_once(':'));
        mapped
            .map_or(name, |(_, protocol)| protocol)
            .trim()
            .parse()
            .ok()
    }

    fn is_http(&self, listener: &Listener) -> bool {
        self.protocol(&listener.name)
            .is_some_and(SecurityProtocol::is_http)
    }

    fn is_protected(&self, listener: &Listener) -> bool {
        let protocol = self.protocol(&listener.name);
        protocol.is_some_and(|it| it.uses_tls() || it.uses_sasl())
    }

    /// Returns whether any of the broker's listeners has TLS or SASL.
    pub(super) fn protects_clients(&self) -> bool {
        self.of_broker(&self.listen).any(|it| self.is_protected(it))
    }

    /// Returns the names and protocols of the broker's listeners with SASL.
    pub(super) fn sasl_listeners(&self) -> impl Iterator<Item = (&str, SecurityProtocol)> {
        let protocols = self
            .of_broker(&self.listen)
            .filter_map(|it| Some((it.name.as_str(), self.protocol(&it.name)?)));
        protocols.filter(|(_, it)| it.uses_sasl())
    }

    /// Returns the name of the controller's listener.
    pub(super) fn controller_name(&self) -> &str {
        let declared = self.of_controller(&self.listen).next().map(|it| &it.name);
        declared
            .or(self.controller_names.first())
            .map_or("CONTROLLER", String::as_str)
    }

    /// Returns whether the operator declared the controller's protocol, or protected no listener at all.
    /// Kafka assumes PLAINTEXT for a controller under the same condition.
    pub(super) fn permits_plaintext_controller(&self) -> bool {
        self.protocol(self.controller_name()).is_some() || !self.protects_clients()
    }

    /// Returns the protocol that the operator chose for the traffic between brokers.
    fn declared_inter_broker_protocol(&self) -> Option<SecurityProtocol> {
        let name = self.inter_broker_name.as_deref().unwrap_or(INTER_NODE);
        self.protocol(name).or(self.inter_broker_protocol)
    }

    /// Returns the declared protocol of the controller's listener.
    pub(super) fn controller_protocol(&self) -> Option<SecurityProtocol> {
        self.protocol(self.controller_name())
    }

    /// Returns whether all nodes use TLS between each other, or `None` if the keystore decides.
    pub(super) fn nodes_use_tls(&self, roles: Roles) -> Option<bool> {
        let inter_broker = self.declared_inter_broker_protocol();
        let protocol = self
            .controller_protocol()
            .or(inter_broker.filter(|_| roles.has_broker()));
        protocol.map(SecurityProtocol::uses_tls)
    }

    fn declares_inter_node(&self, settings: &Values) -> bool {
        settings.has(INTER_NODE_KEY) || self.listen.find(INTER_NODE).is_some()
    }

    /// Returns the name and the protocol of the inter-broker listener, if the inter-node listener needs
    /// its protection. One that the operator declared needs only its TLS.
    fn wanted_protection(
        &self,
        settings: &Values,
    ) -> Result<Option<(&str, SecurityProtocol)>, ConfigError> {
        let name = self.inter_broker_listener()?.map(|it| it.name.as_str());
        let own = name.and_then(|it| self.protocol(it));
        let own = own
            .filter(|it| (it.uses_tls() || it.uses_sasl()) && !self.declares_inter_node(settings));
        let protocol = own.or(self
            .declared_inter_broker_protocol()
            .filter(|it| it.uses_tls()));
        Ok(protocol.map(|it| (name.unwrap_or(INTER_NODE), it)))
    }

    /// Returns the name and the protocol of the inter-broker listener, if it is protected and other
    /// machines can reach it.
    pub(super) fn protected_inter_broker(
        &self,
        settings: &Values,
    ) -> Result<Option<(&str, SecurityProtocol)>, ConfigError> {
        if !self.has_broker_listener() {
            return Ok(None);
        }
        let is_exposed = |it: &Listener| it.address(KAFKA_PORT).is_some_and(|it| !is_loopback(&it));
        let is_exposed = self.inter_broker_listener()?.is_none_or(is_exposed);
        Ok(self.wanted_protection(settings)?.filter(|_| is_exposed))
    }

    /// Writes the controller's listener into its settings.
    pub(super) fn configure_controller(&self, topology: &mut Topology) -> Result<(), ConfigError> {
        let is_alone = topology.roles == Roles::Controller;
        let own: Vec<&Listener> = match is_alone {
            true => self.listen.listeners.iter().collect(),
            false => self.of_controller(&self.listen).collect(),
        };
        let settings = &mut topology.controller;
        match own[..] {
            [] => {}
            [listener] => settings.derive(LISTENERS, listener.text.as_str()),
            _ => {
                let cause = format!(
                    "a controller has exactly one listener; keep {}, or add broker to process.roles \
                     to serve clients",
                    self.controller_name()
                );
                return Err(unusable(LISTENERS, cause));
            }
        }
        if own.iter().all(|it| self.is_controller_name(&it.name)) {
            settings.derive(CONTROLLER_NAMES, self.controller_name());
        }
        let name = self.controller_name();
        let mut map: Vec<String> = self.protocols.iter().map(|(_, it)| it.clone()).collect();
        // The controller's parser knows only TLS. The login is added to its result.
        if let Some(protocol) = self.controller_protocol().filter(|it| it.uses_sasl()) {
            let transport = if protocol.uses_tls() {
                "SSL"
            } else {
                "PLAINTEXT"
            };
            map = vec![format!("{name}:{transport}")];
        }
        settings.derive(PROTOCOL_MAP, map.join(","));
        Ok(())
    }

    /// Writes the broker's listeners into its settings, which already hold all other settings.
    pub(super) fn configure_broker(
        &self,
        topology: &mut Topology,
        nodes: &NodeProtection,
    ) -> Result<Implied, ConfigError> {
        if topology.roles == Roles::Broker && self.has_controller_listener() {
            let cause = format!(
                "{} is a controller's listener; remove it, or add controller to process.roles",
                self.controller_name()
            );
            return Err(unusable(LISTENERS, cause));
        }
        let settings = &mut topology.broker;
        for (key, list) in [(LISTENERS, &self.listen), (ADVERTISED, &self.advertised)] {
            let texts: Vec<&str> = self.of_broker(list).map(|it| it.text.as_str()).collect();
            if !texts.is_empty() {
                settings.set(key, texts.join(","), list.source.clone());
            }
        }
        let map = self
            .protocols
            .iter()
            .filter(|(name, _)| !self.is_controller_name(name));
        let map: Vec<&str> = map.map(|(_, text)| text.as_str()).collect();
        if !map.is_empty() {
            settings.derive(PROTOCOL_MAP, map.join(","));
        }
        let declared_tls = nodes.brokers_use_tls;
        if let Some(uses_tls) = declared_tls {
            settings.derive(
                INTER_BROKER_PROTOCOL,
                if uses_tls { "SSL" } else { "PLAINTEXT" },
            );
        }
        let uses_tls = declared_tls.unwrap_or_else(|| has_node_keystore(settings));
        let mut implied = Implied {
            is_single_node: topology.is_single_node,
            ..Implied::default()
        };
        self.place_http(settings, &mut implied);
        self.place_inter_node(topology, uses_tls, nodes.brokers_log_in(), &mut implied)?;
        Ok(implied)
    }

    fn kafka_listeners(&self) -> impl Iterator<Item = &Listener> {
        let listeners = self.of_broker(&self.listen);
        listeners.filter(|it| it.name != INTER_NODE && !self.is_http(it))
    }

    /// Returns the address of an undeclared listener on the host of `listener`, or else on localhost.
    fn implied_address(&self, listener: Option<&Listener>, port: u16) -> String {
        let port = if self.is_port_declared(port) { 0 } else { port };
        match listener.and_then(|it| it.address(KAFKA_PORT)) {
            Some(address) => address.with_port(port).to_string(),
            None => format!("localhost:{port}"),
        }
    }

    fn place_http(&self, settings: &mut Values, implied: &mut Implied) {
        if settings.has(HTTP_KEY) || self.of_broker(&self.listen).any(|it| self.is_http(it)) {
            return;
        }
        implied.has_http = true;
        let own_key = format!("{}{HTTP_AUTHENTICATION}", listener_prefix("HTTP"));
        implied.has_http_logins = settings.has(HTTP_AUTHENTICATION) || settings.has(&own_key);
        if self.kafka_listeners().next().is_none() {
            // The broker's own default applies, and determines the Kafka listener's.
            return;
        }
        // Without consent, the error about a declared listener is the one that the operator can act on.
        let is_open = settings.is_true("allow_insecure");
        let is_wildcard =
            |it: &&Listener| it.address(KAFKA_PORT).is_some_and(|it| it.is_wildcard());
        let widest = self
            .kafka_listeners()
            .find(is_wildcard)
            .or(self.kafka_listeners().next());
        let followed = widest.filter(|_| is_open && !self.protects_clients());
        settings.derive(HTTP_KEY, self.implied_address(followed, HTTP_PORT));
    }

    fn inter_broker_listener(&self) -> Result<Option<&Listener>, ConfigError> {
        let Some(name) = &self.inter_broker_name else {
            let name = self
                .inter_broker_protocol
                .map_or("PLAINTEXT", |it| it.name());
            let named = self.kafka_listeners().find(|it| it.name == name);
            return Ok(named.or_else(|| self.kafka_listeners().next()));
        };
        let is_default = name == INTER_NODE || (name == "PLAINTEXT" && !self.has_broker_listener());
        match self.kafka_listeners().find(|it| it.name == *name) {
            None if !is_default => {
                let cause = format!("no Kafka listener in '{LISTENERS}' has this name");
                Err(ConfigError::invalid(INTER_BROKER_NAME, name, cause))
            }
            listener => Ok(listener),
        }
    }

    fn place_inter_node(
        &self,
        topology: &mut Topology,
        uses_tls: bool,
        logs_in: bool,
        implied: &mut Implied,
    ) -> Result<(), ConfigError> {
        let listener = self.inter_broker_listener()?;
        let leaves_port =
            topology.leaves_port_to_connect() && self.advertised.find(INTER_NODE).is_none();
        let settings = &mut topology.broker;
        let is_declared = self.declares_inter_node(settings);
        let is_exposed = |it: &Listener| it.address(KAFKA_PORT).is_some_and(|it| !is_loopback(&it));
        let wanted = self.wanted_protection(settings)?;
        let is_weaker = !uses_tls && wanted.is_some_and(|(_, it)| it.uses_tls() || !logs_in);
        // A single node needs no other broker to reach it.
        let stays_local = topology.is_single_node && !is_declared;
        if is_weaker && !stays_local && listener.is_none_or(is_exposed) {
            let cause = format!(
                "the brokers' listener is protected, but they would replicate in plaintext, because \
                 the controllers' listener has no TLS; set {}:SSL, with \
                 certificates from 'trimaran certs create-node'",
                self.controller_name()
            );
            return Err(unusable(PROTOCOL_MAP, cause));
        }
        implied.has_inter_node = !is_declared;
        if is_declared || listener.is_none() {
            implied.replaces_inter_node_port = leaves_port && !is_declared;
            return Ok(());
        }
        let port = match leaves_port {
            true => SINGLE_INTER_NODE_PORT,
            false => INTER_NODE_PORT,
        };
        let listener = listener.filter(|_| !is_weaker);
        settings.derive(INTER_NODE_KEY, self.implied_address(listener, port));
        let advertised = listener.and_then(|it| self.advertised.find(&it.name));
        implied.inter_broker = advertised.and_then(|it| it.address(0));
        Ok(())
    }
}

impl Implied {
    /// Protects the undeclared listeners, lets them move to a free port, and chooses their advertised hosts. Returns a
    /// note if other brokers may not be able to reach this one.
    pub(super) fn complete(self, config: &mut ListenersConfig, host: &dyn Host) -> Option<String> {
        if self.has_http && !self.has_http_logins {
            config.protect_undeclared(false);
        }
        let (http, inter_node) = (&mut config.http.addresses, &mut config.inter_node);
        http.may_change_port = self.has_http;
        inter_node.may_change_port = self.has_inter_node;
        if self.replaces_inter_node_port {
            inter_node.listen = inter_node.listen.with_port(SINGLE_INTER_NODE_PORT);
        }
        // An advertised port 0 is later replaced by the port that the listener is bound to.
        let advertise = |addresses: &mut ListenerAddresses, address: &Address| {
            if addresses.may_change_port && addresses.listen.is_wildcard() {
                addresses
                    .advertised
                    .get_or_insert_with(|| address.with_port(0));
            }
        };
        if self.is_single_node
            && let Some(address) = &config.kafka.addresses.advertised
        {
            // In a cluster, several brokers may share this host, each with another published port.
            advertise(http, address);
        }
        let needs_host = inter_node.listen.is_wildcard() && inter_node.advertised.is_none();
        // Other nodes request a ticket for the host that they dial, so an IP address would not do.
        if inter_node.advertised.is_none() && !is_loopback(&inter_node.listen) {
            inter_node.advertised = principal_host(&config.node_security);
        }
        let address = self
            .inter_broker
            .filter(|it| needs_host && !it.is_wildcard() && !is_loopback(it))?;
        if host.is_own_name(address.host()) {
            advertise(http, &address);
            advertise(inter_node, &address);
            return None;
        }
        let note = format!(
            "{} is not an address of this machine, so other brokers replicate through the machine's \
             own address and port {}; if they cannot reach it, publish that port and set \
             advertised.listeners.inter_node",
            address.host(),
            inter_node.listen.port()
        );
        (!self.is_single_node && inter_node.advertised.is_none()).then_some(note)
    }
}

/// Returns the host in the Kerberos principal with which this node logs in to others, with port 0.
fn principal_host(security: &NodeSecurityConfig) -> Option<Address> {
    let kerberos = security.trust.as_ref()?.kerberos.as_ref()?;
    let (_, instance) = kerberos.principal.split_once('/')?;
    let host = instance.split('@').next()?;
    Address::parse_listen(&format!("{host}:0"), 0).ok()
}

/// Returns whether only this machine can reach `address`. Host names are not resolved.
pub(super) fn is_loopback(address: &Address) -> bool {
    address.host() == "localhost" || address.ip().is_some_and(|_| !address.is_open())
}

/// Returns whether the broker has a keystore for its connections to other nodes.
fn has_node_keystore(settings: &Values) -> bool {
    let prefix = listener_prefix(INTER_NODE);
    let is_set = |key: &&str| settings.has(key) || settings.has(&format!("{prefix}{key}"));
    ["ssl.keystore.location", "ssl.keystore.key"]
        .iter()
        .any(is_set)
}
