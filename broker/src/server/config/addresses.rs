//! [`ListenersConfig`]: the broker's listeners and advertised addresses, and the controller
//! addresses. Host names are not resolved until they are used.

use std::num::NonZeroU32;

use trimaran_config::{
    Address, ConfigError, InvalidAddress, Resources, Settings, listener_prefix, split_scheme,
};
use trimaran_metadata::settings::parse_host_limit;
use trimaran_security::SecurityProtocol;
use trimaran_transport::{AllowedHost, AllowedOrigin, SocketBuffers};

use super::UnusedSettings;
use super::listener_names::{
    HTTP_KEYS, INTER_NODE_KEYS, KAFKA_KEYS, NamedListener, NamedListeners, ProtocolMap, is_plain,
};
use super::listener_security::{
    self, ClientSecurityConfig, HTTP_AUTHENTICATION, NodeSecurityConfig,
};

const HTTP_PORT: u16 = 8082;
const INTER_NODE_PORT: u16 = 8083;
const KAFKA_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
/// Kafka's default for `max.connections`. With it, only the open file limit bounds the connections.
const CONNECTIONS_MAX: usize = 2_147_483_647;

/// The listeners of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenersConfig {
    /// The first HTTP listener in `listeners`, or `listeners.client`; default `localhost:8082`.
    pub http: ClientListenerConfig,
    /// The first Kafka listener in `listeners`, or `listeners.kafka`; default port 9092 on the host of
    /// the first HTTP listener. Unless it is configured, it also advertises that listener's host.
    pub kafka: ClientListenerConfig,
    /// The other client listeners in `listeners`.
    pub others: Vec<ClientListenerConfig>,
    /// `listeners.inter_node`: the listener for other nodes; default `127.0.0.1:8083`.
    pub inter_node: ListenerAddresses,
    /// The security of the inter-node listener and of the connections to other nodes.
    pub node_security: NodeSecurityConfig,
    /// Whether `listener.security.protocol.map` is set.
    pub has_protocol_map: bool,
    /// `max.connections`: the connection limit of each listener. The default follows the resources.
    pub connections_max: usize,
    /// The limits on the connections of one address to all client listeners, if there are any.
    pub per_address: Option<AddressLimitsConfig>,
    /// `socket.send.buffer.bytes` and `socket.receive.buffer.bytes`: the buffers of all listeners.
    pub socket_buffers: SocketBuffers,
    /// `replica.socket.receive.buffer.bytes`: the buffers of the connections to other brokers.
    pub peer_socket_buffers: SocketBuffers,
    /// `allow_insecure`: whether listeners may bind to non-loopback addresses, although they lack
    /// encryption or authentication.
    pub allow_insecure: bool,
    /// `http.allowed.origins`: the origins whose web pages may use the client listeners; default none.
    pub allowed_origins: Vec<AllowedOrigin>,
    /// `http.allowed.hosts`: further host names under which browsers may reach the HTTP listeners.
    pub allowed_hosts: Vec<AllowedHost>,
}

/// A listener for clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientListenerConfig {
    /// The name, in upper case.
    pub name: String,
    /// The protocol.
    pub protocol: SecurityProtocol,
    /// The addresses.
    pub addresses: ListenerAddresses,
    /// TLS and authentication.
    pub security: ClientSecurityConfig,
    /// `max.connections` with the listener's prefix, which replaces the general limit.
    pub connections_max: Option<usize>,
    /// `max.connection.creation.rate` with the listener's prefix: the new connections per second.
    pub accept_rate: Option<NonZeroU32>,
}

/// The addresses of one listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerAddresses {
    /// The setting that configures `listen`.
    pub key: &'static str,
    /// The address to bind.
    pub listen: Address,
    /// Whether `listen` is a default.
    pub is_default: bool,
    /// Whether a free port is used if the port of `listen` is taken.
    pub may_change_port: bool,
    /// The address to which others connect. The default is the listen address, or this machine's
    /// address for a wildcard listener.
    pub advertised: Option<Address>,
}

/// The limits on the connections of one client address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressLimitsConfig {
    /// `max.connections.per.ip`: the limit of an address without an override.
    pub default: usize,
    /// `max.connections.per.ip.overrides`: host names or IP addresses, with their limits.
    pub overrides: Vec<(String, usize)>,
}

impl Default for AddressLimitsConfig {
    fn default() -> Self {
        Self {
            default: CONNECTIONS_MAX,
            overrides: Vec::new(),
        }
    }
}

impl ListenersConfig {
    pub(super) fn from_settings(
        settings: &mut Settings,
        resources: Resources,
        unused: &mut UnusedSettings,
    ) -> Result<Self, ConfigError> {
        let map = ProtocolMap::from_settings(settings)?;
        let named = NamedListeners::resolve(settings, &map)?;
        let settings = &*settings;
        // If the Kafka listener is reachable from other machines, the other listeners default to
        // its host.
        let kafka_host = parse_listen(&named.kafka)?.filter(|address| !is_local(address));
        let default_address = |key, local: &str, port| {
            let text = match &kafka_host {
                Some(kafka) => kafka.with_port(port).to_string(),
                None => format!("{local}:{port}"),
            };
            settings.record_default(key, &text);
            Address::parse_listen(&text, port).map_err(|it| ConfigError::invalid(key, &text, it))
        };
        let http_default = default_address(HTTP_KEYS.listen, "localhost", HTTP_PORT)?;
        let http = client_listener(settings, &named.http, &http_default)?;
        let inter_node = default_address(INTER_NODE_KEYS.listen, "127.0.0.1", INTER_NODE_PORT)?;
        let kafka_default = match http.addresses.listen.port() {
            // An ephemeral port for REST implies an ephemeral port for Kafka's protocol.
            0 => http.addresses.listen.clone(),
            _ => http.addresses.listen.with_port(KAFKA_PORT),
        };
        settings.record_default(KAFKA_KEYS.listen, &kafka_default);
        let mut kafka = client_listener(settings, &named.kafka, &kafka_default)?;
        if kafka.addresses.is_default && kafka.addresses.advertised.is_none() {
            // Port 0 is later replaced by the port that the listener is bound to.
            let advertised = http.addresses.advertised.as_ref();
            kafka.addresses.advertised = advertised.map(|address| address.with_port(0));
        }
        let others = named.others.iter();
        let others = others.map(|other| client_listener(settings, other, &http_default));
        let mut listeners = Self {
            others: others.collect::<Result<_, _>>()?,
            http,
            kafka,
            inter_node: inter_node_addresses(settings, inter_node)?,
            node_security: NodeSecurityConfig::from_settings(settings, &map)?,
            has_protocol_map: !map.is_empty(),
            connections_max: settings.limit(
                "max.connections",
                resources.connections(),
                1,
                CONNECTIONS_MAX,
            )?,
            per_address: address_limits(settings)?,
            socket_buffers: SocketBuffers {
                send: buffer_size(settings, "socket.send.buffer.bytes")?,
                receive: buffer_size(settings, "socket.receive.buffer.bytes")?,
            },
            peer_socket_buffers: SocketBuffers {
                send: None,
                receive: buffer_size(settings, "replica.socket.receive.buffer.bytes")?,
            },
            allow_insecure: settings.or("allow_insecure", false)?,
            allowed_origins: settings.list("http.allowed.origins")?,
            allowed_hosts: settings.list("http.allowed.hosts")?,
        };
        listener_security::find_unused(settings, &listeners, unused)?;
        let login_key = settings.listener_key(&listeners.http.name, HTTP_AUTHENTICATION);
        let has_http_login = settings.peek(&login_key).is_some_and(|it| !it.is_empty());
        listeners.protect_undeclared(!listeners.http.addresses.is_default || has_http_login);
        listeners.check_exposure()?;
        listeners.check_ports()?;
        Ok(listeners)
    }

    /// Returns the client listeners: the first HTTP listener, the first Kafka listener, and then the
    /// others.
    pub fn clients(&self) -> impl Iterator<Item = &ClientListenerConfig> {
        [&self.http, &self.kafka].into_iter().chain(&self.others)
    }

    /// Returns whether the broker's two addresses serve clients of any listener name, so that it
    /// registers no names. That holds for a broker without named listeners and during its migration
    /// to TLS, when other brokers know the same ports under other names.
    pub fn matches_any_listener_name(&self) -> bool {
        let is_unnamed = !self.has_protocol_map && self.clients().all(|it| is_plain(it.protocol));
        let is_migrating = self.clients().any(|it| it.security.allows_plaintext());
        self.others.is_empty() && (is_unnamed || is_migrating)
    }

    /// Checks, without resolving host names, that only secured listeners are reachable from other
    /// machines.
    fn check_exposure(&self) -> Result<(), ConfigError> {
        if self.allow_insecure {
            return Ok(());
        }
        let clients = self.clients().map(|it| (&it.addresses, it.weakness()));
        let inter_node = (&self.inter_node, self.node_security.weakness());
        for (addresses, weakness) in clients.chain([inter_node]) {
            if let Some(weakness) = weakness.filter(|_| addresses.listen.is_open()) {
                let address = match addresses.is_default {
                    true => "this default address, which follows from another listener,",
                    false => "the address",
                };
                return Err(addresses.invalid(format!(
                    "{address} is not loopback, and {weakness}. Alternatively, listen on localhost, \
                     or set allow_insecure = true to accept the risk"
                )));
            }
        }
        Ok(())
    }

    /// Checks, without resolving host names, that no two listeners share a port.
    fn check_ports(&self) -> Result<(), ConfigError> {
        let mut all = vec![&self.http.addresses, &self.inter_node];
        // A default Kafka port cannot conflict, because another one is chosen if it is taken.
        all.extend(Some(&self.kafka.addresses).filter(|kafka| !kafka.is_default));
        all.extend(self.others.iter().map(|other| &other.addresses));
        for (index, first) in all.iter().enumerate() {
            for second in all.iter().skip(index + 1) {
                let (one, other) = (&first.listen, &second.listen);
                let is_same_host =
                    one.host() == other.host() || one.is_wildcard() || other.is_wildcard();
                if one.port() == other.port() && one.port() != 0 && is_same_host {
                    return Err(first.invalid(format!(
                        "conflicts with {} = '{other}'; use a different port for each listener",
                        second.key
                    )));
                }
            }
        }
        Ok(())
    }
}

impl ListenerAddresses {
    fn invalid(&self, cause: String) -> ConfigError {
        ConfigError::invalid(self.key, &self.listen.to_string(), cause)
    }
}

/// Parses the listen address of `listener`, if it is configured.
fn parse_listen(listener: &NamedListener) -> Result<Option<Address>, ConfigError> {
    let port = match listener.protocol.is_http() {
        true => HTTP_PORT,
        false => KAFKA_PORT,
    };
    let parsed = listener.listen.as_ref().map(|text| {
        Address::parse_listen(split_scheme(text).1, port)
            .map_err(|error| ConfigError::invalid(listener.key, text, error))
    });
    parsed.transpose()
}

fn client_listener(
    settings: &Settings,
    named: &NamedListener,
    default: &Address,
) -> Result<ClientListenerConfig, ConfigError> {
    let listen = parse_listen(named)?.unwrap_or_else(|| default.clone());
    let advertised = named.advertised.as_ref().map(|(key, text)| {
        Address::parse_advertised(split_scheme(text).1, listen.port())
            .map_err(|error| ConfigError::invalid(key, text, error))
    });
    let mut advertised = advertised.transpose()?;
    // `localhost` is otherwise advertised as its IP address, which a certificate for that name does not
    // cover.
    if named.protocol.uses_tls()
        && listen.host() == "localhost"
        && advertised.as_ref().is_none_or(|it| it.host().is_empty())
    {
        advertised = Some(listen.with_port(advertised.as_ref().unwrap_or(&listen).port()));
    }
    let own_limit = |key: &str| {
        let key = format!("{}{key}", listener_prefix(&named.name));
        let limit = settings.optional_bounded::<u32>(&key, 0, i32::MAX.unsigned_abs());
        limit.map(|limit| limit.filter(|it| *it < i32::MAX.unsigned_abs()))
    };
    Ok(ClientListenerConfig {
        connections_max: own_limit("max.connections")?.map(|limit| limit as usize),
        accept_rate: own_limit("max.connection.creation.rate")?
            .map(|rate| NonZeroU32::new(rate).unwrap_or(NonZeroU32::MIN)),
        name: named.name.clone(),
        protocol: named.protocol,
        addresses: ListenerAddresses {
            key: named.key,
            is_default: named.listen.is_none(),
            may_change_port: named.listen.is_none() && !named.protocol.is_http(),
            advertised,
            listen,
        },
        security: ClientSecurityConfig::from_settings(settings, &named.name, named.protocol)?,
    })
}

fn inter_node_addresses(
    settings: &Settings,
    default: Address,
) -> Result<ListenerAddresses, ConfigError> {
    let read = |key, parse: fn(&str, u16) -> Result<Address, InvalidAddress>, port| {
        let text: Option<String> = settings.optional(key)?;
        let parsed = text.map(|text| {
            parse(&text, port).map_err(|error| ConfigError::invalid(key, &text, error))
        });
        parsed.transpose()
    };
    let keys = INTER_NODE_KEYS;
    let configured = read(keys.listen, Address::parse_listen, INTER_NODE_PORT)?;
    let is_default = configured.is_none();
    let listen = configured.unwrap_or(default);
    Ok(ListenerAddresses {
        key: keys.listen,
        is_default,
        may_change_port: false,
        advertised: read(keys.advertised, Address::parse_advertised, listen.port())?,
        listen,
    })
}

/// Returns the size of a socket buffer, or `None` if the kernel chooses it, which -1 selects.
fn buffer_size(settings: &Settings, key: &str) -> Result<Option<usize>, ConfigError> {
    let bytes = settings.optional_bounded(key, -1, i32::MAX)?;
    Ok(bytes
        .and_then(|bytes| usize::try_from(bytes).ok())
        .filter(|bytes| *bytes > 0))
}

fn address_limits(settings: &Settings) -> Result<Option<AddressLimitsConfig>, ConfigError> {
    let (key, overrides_key) = ("max.connections.per.ip", "max.connections.per.ip.overrides");
    let default = settings.limit(key, CONNECTIONS_MAX, 0, CONNECTIONS_MAX)?;
    let parse_override = |entry: &String| {
        let parsed = parse_host_limit(entry);
        let cause = "expected HOST:LIMIT, such as 10.0.0.7:500";
        parsed.ok_or_else(|| ConfigError::invalid(overrides_key, entry, cause))
    };
    let entries: Vec<String> = settings.list(overrides_key)?;
    let overrides: Vec<_> = entries
        .iter()
        .map(parse_override)
        .collect::<Result<_, _>>()?;
    if default == 0 && overrides.is_empty() {
        let cause = format!("no client could connect; list the exceptions in {overrides_key}");
        return Err(ConfigError::invalid(key, "0", cause));
    }
    let is_limited = default < CONNECTIONS_MAX || !overrides.is_empty();
    Ok(is_limited.then_some(AddressLimitsConfig { default, overrides }))
}

/// Returns whether only this machine can reach `address`.
fn is_local(address: &Address) -> bool {
    address.host() == "localhost" || address.ip().is_some_and(|_| !address.is_open())
}

/// Returns the controller addresses, of which there must be at least one.
pub(super) fn controllers(settings: &Settings) -> Result<Vec<String>, ConfigError> {
    let key = "controller.quorum.bootstrap.servers";
    let controllers: Vec<String> = settings.list(key)?;
    if controllers.is_empty() {
        return Err(ConfigError::Missing {
            key: key.to_owned(),
            purpose: "set it to a comma-separated list of controller addresses (host:port)"
                .to_owned(),
        });
    }
    let parse_controller = |text: &String| match Address::parse_connect(text, CONTROLLER_PORT) {
        Ok(address) => Ok(address.to_string()),
        // A wildcard address refers to a controller on this machine.
        Err(InvalidAddress::Wildcard { port, .. }) => Ok(format!("localhost:{port}")),
        Err(error) => Err(ConfigError::invalid(key, text, error)),
    };
    controllers.iter().map(parse_controller).collect()
}
