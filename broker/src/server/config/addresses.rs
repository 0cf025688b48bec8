//! [`ListenersConfig`]: the broker's listeners and advertised addresses, and the controller
//! addresses. Host names are not resolved until they are used.

use trimaran_config::{Address, ConfigError, InvalidAddress, Settings};
use trimaran_transport::{AllowedHost, AllowedOrigin};

const CLIENT: &str = "listeners.client";
const CLIENT_PORT: u16 = 8082;
const INTER_NODE: &str = "listeners.inter_node";
const INTER_NODE_PORT: u16 = 8083;
const KAFKA: &str = "listeners.kafka";
const KAFKA_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
/// Kafka's default for `max.connections`. With it, only the open file limit bounds the connections.
const CONNECTIONS_MAX: usize = 2_147_483_647;

/// The listeners of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenersConfig {
    /// `listeners.client`: the REST listener for clients; default `localhost:8082`.
    pub client: Address,
    /// `listeners.inter_node`: the listener for other brokers; default `127.0.0.1:8083`.
    pub inter_node: Address,
    /// `listeners.kafka`: the Kafka protocol for clients; default port 9092 on the host of
    /// `listeners.client`.
    pub kafka: Address,
    /// Whether the Kafka port was not configured, so that a free port may be used if it is taken.
    pub is_kafka_port_default: bool,
    /// `advertised.listeners.client`: the address that clients connect to. The default is the
    /// listener's address, or this machine's address for a wildcard listener.
    pub advertised_client: Option<Address>,
    /// `advertised.listeners.inter_node`: the address that other brokers connect to. The default is
    /// the listener's address, or this machine's address for a wildcard listener.
    pub advertised_inter_node: Option<Address>,
    /// `advertised.listeners.kafka`: the address that Kafka clients connect to. The default follows
    /// `listeners.kafka` if that is set, and otherwise uses the host of
    /// `advertised.listeners.client`.
    pub advertised_kafka: Option<Address>,
    /// `max.connections`: the connection limit of each listener; default 4,096.
    pub connections_max: usize,
    /// `allow_insecure`: whether listeners may bind to non-loopback addresses, although connections
    /// are neither encrypted nor authenticated.
    pub allow_insecure: bool,
    /// `http.allowed.origins`: the origins whose web pages may use the client listener; default none.
    pub allowed_origins: Vec<AllowedOrigin>,
    /// `http.allowed.hosts`: further host names under which browsers may reach the HTTP listeners.
    pub allowed_hosts: Vec<AllowedHost>,
}

impl ListenersConfig {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let parse_listener = |key, default: &str, port| {
            let text = settings.or(key, default.to_owned())?;
            Address::parse_listen(&text, port).map_err(|error| invalid_value(key, &text, &error))
        };
        // If the Kafka listener is reachable from other machines, the other listeners default to
        // its host.
        let kafka: Option<String> = settings.optional(KAFKA)?;
        let is_kafka_set = kafka.is_some();
        let kafka = kafka
            .map(|text| {
                Address::parse_listen(&text, KAFKA_PORT)
                    .map_err(|error| invalid_value(KAFKA, &text, &error))
            })
            .transpose()?;
        let default_address = |default: &str, port| match &kafka {
            Some(kafka) if !is_local(kafka) => kafka.with_port(port).to_string(),
            _ => default.to_owned(),
        };
        let client = parse_listener(
            CLIENT,
            &default_address("localhost:8082", CLIENT_PORT),
            CLIENT_PORT,
        )?;
        let inter_node = default_address("127.0.0.1:8083", INTER_NODE_PORT);
        let inter_node = parse_listener(INTER_NODE, &inter_node, INTER_NODE_PORT)?;
        let parse_advertised = |key, port| {
            let text: Option<String> = settings.optional(key)?;
            let parsed = text.map(|text| {
                Address::parse_advertised(&text, port)
                    .map_err(|error| invalid_value(key, &text, &error))
            });
            parsed.transpose()
        };
        let kafka_default = match client.port() {
            // An ephemeral port for REST implies an ephemeral port for Kafka's protocol.
            0 => client.clone(),
            _ => client.with_port(KAFKA_PORT),
        };
        settings.record_default(KAFKA, &kafka_default);
        let kafka = kafka.unwrap_or(kafka_default);
        let advertised_client = parse_advertised("advertised.listeners.client", client.port())?;
        let advertised_kafka = match parse_advertised("advertised.listeners.kafka", kafka.port())? {
            None if !is_kafka_set => {
                let client_address = advertised_client.as_ref();
                // Port 0 is later replaced by the port that the listener is bound to.
                client_address.map(|address| address.with_port(0))
            }
            address => address,
        };
        let listeners = Self {
            advertised_client,
            advertised_kafka,
            advertised_inter_node: parse_advertised(
                "advertised.listeners.inter_node",
                inter_node.port(),
            )?,
            client,
            inter_node,
            kafka,
            is_kafka_port_default: !is_kafka_set,
            connections_max: settings.limit("max.connections", 4_096, 1, CONNECTIONS_MAX)?,
            allow_insecure: settings.or("allow_insecure", false)?,
            allowed_origins: settings.list("http.allowed.origins")?,
            allowed_hosts: settings.list("http.allowed.hosts")?,
        };
        listeners.validate()?;
        Ok(listeners)
    }

    /// Checks, without resolving host names, that no two listeners share a port and that
    /// non-loopback addresses are allowed.
    fn validate(&self) -> Result<(), ConfigError> {
        let listeners = [
            (CLIENT, &self.client),
            (INTER_NODE, &self.inter_node),
            (KAFKA, &self.kafka),
        ];
        for (index, (key, address)) in listeners.iter().enumerate() {
            if address.is_open() && !self.allow_insecure {
                let cause = "the address is not loopback, and connections are neither encrypted nor \
                     authenticated; set allow_insecure = true to allow this";
                return Err(invalid_value(key, &address.to_string(), &cause));
            }
            let others = listeners.iter().skip(index + 1);
            // A default Kafka port cannot conflict, because another one is chosen if it is taken.
            let others = others.filter(|(key, _)| *key != KAFKA || !self.is_kafka_port_default);
            for (other_key, other) in others {
                let is_same_host =
                    address.host() == other.host() || address.is_wildcard() || other.is_wildcard();
                if address.port() == other.port() && address.port() != 0 && is_same_host {
                    let cause = format!(
                        "conflicts with {other_key} = '{other}'; use a different port for each \
                         listener"
                    );
                    return Err(invalid_value(key, &address.to_string(), &cause));
                }
            }
        }
        Ok(())
    }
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
        Err(error) => Err(invalid_value(key, text, &error)),
    };
    controllers.iter().map(parse_controller).collect()
}

fn invalid_value(key: &str, value: &str, cause: &dyn std::fmt::Display) -> ConfigError {
    ConfigError::Value {
        key: key.to_owned(),
        value: value.to_owned(),
        cause: cause.to_string(),
    }
}
