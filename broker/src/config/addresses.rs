//! [`ListenersConfig`]: where a broker listens and is reached, and where it finds controllers. Whether
//! a host exists is found out when it is used.

use trimaran_config::{Address, ConfigError, InvalidAddress, Settings};
use trimaran_listener::{AllowedHost, AllowedOrigin};

const CLIENT: &str = "listeners.client";
const CLIENT_PORT: u16 = 8082;
const INTER_NODE: &str = "listeners.inter_node";
const INTER_NODE_PORT: u16 = 8083;
const KAFKA: &str = "listeners.kafka";
const KAFKA_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
/// Kafka's default, which leaves the number of connections to the limit on open files.
const CONNECTIONS_MAX: usize = 2_147_483_647;

/// The listeners of a broker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenersConfig {
    /// `listeners.client`: REST for clients; default `localhost:8082`.
    pub client: Address,
    /// `listeners.inter_node`: for other brokers; default `127.0.0.1:8083`.
    pub inter_node: Address,
    /// `listeners.kafka`: Kafka's protocol for clients; default: port 9092 where `listeners.client` is.
    pub kafka: Address,
    /// Whether nobody chose that port, so that another one does as well where it is taken.
    pub is_kafka_port_free: bool,
    /// `advertised.listeners.client`: where clients reach it; default: where it listens, or this
    /// machine's address where that is every address.
    pub advertised_client: Option<Address>,
    /// `advertised.listeners.inter_node`: where brokers reach it; default likewise.
    pub advertised_inter_node: Option<Address>,
    /// `advertised.listeners.kafka`: where Kafka's clients reach it; default: as `listeners.kafka` where
    /// that is set, else on the host of `advertised.listeners.client`.
    pub advertised_kafka: Option<Address>,
    /// `max.connections`: per listener; default 4,096.
    pub connections_max: usize,
    /// `allow_insecure`: listen beyond loopback although nothing is encrypted or authenticated.
    pub allow_insecure: bool,
    /// `http.allowed.origins`: the origins whose web pages may use the client listener; default none.
    pub allowed_origins: Vec<AllowedOrigin>,
    /// `http.allowed.hosts`: further host names under which browsers may reach the HTTP listeners.
    pub allowed_hosts: Vec<AllowedHost>,
}

impl ListenersConfig {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let listening = |key, default: &str, port| {
            let text = settings.or(key, default.to_owned())?;
            Address::to_listen(&text, port).map_err(|error| refused(key, &text, &error))
        };
        // Where Kafka's clients may come from afar, so may the others, unless it is said.
        let kafka: Option<String> = settings.optional(KAFKA)?;
        let is_kafka_set = kafka.is_some();
        let kafka = kafka
            .map(|text| {
                Address::to_listen(&text, KAFKA_PORT).map_err(|error| refused(KAFKA, &text, &error))
            })
            .transpose()?;
        let beside = |default: &str, port| match &kafka {
            Some(kafka) if !is_local(kafka) => kafka.with_port(port).to_string(),
            _ => default.to_owned(),
        };
        let client = listening(CLIENT, &beside("localhost:8082", CLIENT_PORT), CLIENT_PORT)?;
        let inter_node = beside("127.0.0.1:8083", INTER_NODE_PORT);
        let inter_node = listening(INTER_NODE, &inter_node, INTER_NODE_PORT)?;
        let advertised = |key, port| {
            let text: Option<String> = settings.optional(key)?;
            let read = text.map(|text| {
                Address::to_advertise(&text, port).map_err(|error| refused(key, &text, &error))
            });
            read.transpose()
        };
        let kafka_default = match client.port() {
            // An ephemeral port for REST implies an ephemeral port for Kafka's protocol.
            0 => client.clone(),
            _ => client.with_port(KAFKA_PORT),
        };
        settings.record_default(KAFKA, &kafka_default);
        let kafka = kafka.unwrap_or(kafka_default);
        let advertised_client = advertised("advertised.listeners.client", client.port())?;
        let advertised_kafka = match advertised("advertised.listeners.kafka", kafka.port())? {
            None if !is_kafka_set => {
                let beside = advertised_client.as_ref();
                // The port that it gets in the end.
                beside.map(|address| address.with_port(0))
            }
            address => address,
        };
        let listeners = Self {
            advertised_client,
            advertised_kafka,
            advertised_inter_node: advertised(
                "advertised.listeners.inter_node",
                inter_node.port(),
            )?,
            client,
            inter_node,
            kafka,
            is_kafka_port_free: !is_kafka_set,
            connections_max: settings.limit("max.connections", 4_096, 1, CONNECTIONS_MAX)?,
            allow_insecure: settings.or("allow_insecure", false)?,
            allowed_origins: settings.list("http.allowed.origins")?,
            allowed_hosts: settings.list("http.allowed.hosts")?,
        };
        listeners.check_together()?;
        Ok(listeners)
    }

    /// What is known without asking for a host's address: two listeners cannot share a port, and an
    /// address beyond loopback must be wanted.
    fn check_together(&self) -> Result<(), ConfigError> {
        let all = [
            (CLIENT, &self.client),
            (INTER_NODE, &self.inter_node),
            (KAFKA, &self.kafka),
        ];
        for (place, (key, one)) in all.iter().enumerate() {
            if one.is_open() && !self.allow_insecure {
                let cause = "it is not loopback, and nothing is encrypted or authenticated: set \
                             allow_insecure = true to accept that";
                return Err(refused(key, &one.to_string(), &cause));
            }
            let others = all.iter().skip(place + 1);
            // A port that nobody chose gives way.
            let others = others.filter(|(key, _)| *key != KAFKA || !self.is_kafka_port_free);
            for (other_key, other) in others {
                let is_same_host =
                    one.host() == other.host() || one.is_wildcard() || other.is_wildcard();
                if one.port() == other.port() && one.port() != 0 && is_same_host {
                    let cause = format!(
                        "the same as {other_key} = '{other}': each needs a port of its own"
                    );
                    return Err(refused(key, &one.to_string(), &cause));
                }
            }
        }
        Ok(())
    }
}

/// Whether only this machine comes there.
fn is_local(address: &Address) -> bool {
    address.host() == "localhost" || address.ip().is_some_and(|_| !address.is_open())
}

/// The controllers to ask; at least one.
pub(super) fn controllers(settings: &Settings) -> Result<Vec<String>, ConfigError> {
    let key = "controller.quorum.bootstrap.servers";
    let controllers: Vec<String> = settings.list(key)?;
    if controllers.is_empty() {
        return Err(ConfigError::Missing {
            key: key.to_owned(),
            purpose: "it says where controllers answer, as host:port, host:port".to_owned(),
        });
    }
    let reached = |text: &String| match Address::to_reach(text, CONTROLLER_PORT) {
        Ok(address) => Ok(address.to_string()),
        // A controller that listens everywhere on this machine.
        Err(InvalidAddress::Wildcard { port, .. }) => Ok(format!("localhost:{port}")),
        Err(error) => Err(refused(key, text, &error)),
    };
    controllers.iter().map(reached).collect()
}

fn refused(key: &str, value: &str, cause: &dyn std::fmt::Display) -> ConfigError {
    ConfigError::Value {
        key: key.to_owned(),
        value: value.to_owned(),
        cause: cause.to_string(),
    }
}
