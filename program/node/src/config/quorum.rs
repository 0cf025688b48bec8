//! [`Quorum`]: how a controller finds the others, from a list of voters or from Kafka's dynamic quorum.

use trimaran_config::{Address, ConfigError};
use trimaran_controller::DynamicQuorum;

use super::Platform;
use super::host::Host;
use super::listeners::{CONTROLLER_PORT, Listeners, is_loopback};
use super::values::{Values, elements};

pub(super) const VOTERS: &str = "controller.quorum.voters";
pub(super) const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
/// The choice of `kafka-storage format`: `standalone`, `none`, or a list of `id@host:port:directory`.
pub(super) const INITIAL_CONTROLLERS: &str = "initial.controllers";
pub(super) const AUTO_JOIN: &str = "controller.quorum.auto.join.enable";

/// The controllers that a controller's settings name.
pub(super) struct Quorum {
    /// The initial voters as `id@host:port`. With `dynamic`, it is only this controller.
    pub(super) voters: String,
    pub(super) dynamic: Option<DynamicQuorum>,
    /// The addresses of all controllers, or `None` if the settings name no other.
    pub(super) servers: Option<String>,
}

impl Quorum {
    /// Takes the settings that name controllers from `values`.
    pub(super) fn take(
        values: &mut Values,
        node_id: u32,
        listeners: &Listeners,
        platform: Platform,
        host: &dyn Host,
    ) -> Result<Self, ConfigError> {
        let joins_automatically = values.is_true(AUTO_JOIN);
        let [voters, servers, initial, _] =
            [VOTERS, BOOTSTRAP_SERVERS, INITIAL_CONTROLLERS, AUTO_JOIN]
                .map(|key| values.take(key).map(|entry| entry.value));
        let listed = initial.as_deref().filter(|it| it.contains('@'));
        let listed = listed.map(without_directories);
        let has_own_id =
            |list: &String| elements(list).any(|it| it.starts_with(&format!("{node_id}@")));
        if let Some(voters) = voters.or(listed.clone().filter(has_own_id)) {
            let has_others = elements(&voters).count() > 1;
            return Ok(Self {
                servers: has_others.then(|| without_ids(&voters)),
                voters,
                dynamic: None,
            });
        }
        let servers = servers.or(listed.as_deref().map(without_ids));
        let servers = parse_servers(servers.as_deref().unwrap_or_default())?;
        let is_own = |it: &&Address| is_own_address(it, listeners, host);
        let own_server = servers.iter().find(is_own);
        let has_others = servers.len() > usize::from(own_server.is_some());
        let own = own_address(own_server, has_others, listeners, host);
        let is_founder = match initial.as_deref() {
            Some("standalone") => true,
            Some(text) if text != "none" && listed.is_none() => {
                let cause = "expected standalone, none, or id@host:port of each controller";
                return Err(ConfigError::invalid(INITIAL_CONTROLLERS, text, cause));
            }
            Some(_) if servers.is_empty() => {
                let cause = format!("{BOOTSTRAP_SERVERS} must name the cluster to join");
                return Err(ConfigError::invalid(INITIAL_CONTROLLERS, "none", cause));
            }
            // Kafka's images format such a node as a standalone controller.
            None if servers.is_empty() && platform.is_container() => true,
            None if servers.is_empty() => check_unreachable(listeners, &own).map(|()| true)?,
            other => other.is_none() && !has_others,
        };
        let servers: Vec<String> = servers.iter().map(Address::to_string).collect();
        Ok(Self {
            voters: format!("{node_id}@{own}"),
            servers: (has_others || !is_founder).then(|| servers.join(",")),
            dynamic: (!is_founder).then_some(DynamicQuorum {
                may_found: initial.is_none() && servers.len() > 1,
                servers,
                joins_automatically,
            }),
        })
    }
}

fn parse_servers(list: &str) -> Result<Vec<Address>, ConfigError> {
    let parse = |text| {
        Address::parse_connect(trimaran_config::split_scheme(text).1, CONTROLLER_PORT)
            .map_err(|cause| ConfigError::invalid(BOOTSTRAP_SERVERS, text, cause))
    };
    elements(list).map(parse).collect()
}

/// Returns whether `address` leads to this controller's listener.
fn is_own_address(address: &Address, listeners: &Listeners, host: &dyn Host) -> bool {
    let listen = listeners.controller_listen_address();
    let port = listen.as_ref().map_or(CONTROLLER_PORT, Address::port);
    let is_local = || match &listen {
        Some(listen) if !listen.is_wildcard() => is_loopback(address) || listen == address,
        _ => is_loopback(address) || host.is_own_name(address.host()),
    };
    listeners.controller_advertised_address().as_ref() == Some(address)
        || (address.port() == port && is_local())
}

/// Returns the address at which other nodes reach this controller. As in Kafka, a listener on all
/// addresses has the machine's name.
fn own_address(
    own_server: Option<&Address>,
    has_others: bool,
    listeners: &Listeners,
    host: &dyn Host,
) -> String {
    let listen = listeners.controller_listen_address();
    match (listeners.controller_advertised_address(), listen) {
        (Some(advertised), _) => advertised.to_string(),
        (None, Some(listen)) if !listen.is_wildcard() => listen.to_string(),
        (None, Some(listen)) => match own_server {
            Some(server) if has_others || !is_loopback(server) => server.to_string(),
            None if has_others => {
                let name = listeners.own_advertised_host(host);
                format!("{}:{}", name.unwrap_or_else(|| host.name()), listen.port())
            }
            _ => local_address(&listen),
        },
        (None, None) => format!("localhost:{}", listeners.unused_port(CONTROLLER_PORT)),
    }
}

/// Fails if other machines can reach a controller that names no controller at all. Nodes that expect
/// each other would otherwise each found a cluster of their own.
fn check_unreachable(listeners: &Listeners, own: &str) -> Result<(), ConfigError> {
    match listeners.is_controller_exposed() {
        false => Ok(()),
        true => Err(ConfigError::Missing {
            key: VOTERS.to_owned(),
            purpose: format!(
                "set it to id@host:port of every controller; for a single node, to its id and {own}"
            ),
        }),
    }
}

/// Returns an address at which this machine reaches a listener that is bound to `listen`.
pub(super) fn local_address(listen: &Address) -> String {
    match listen.is_wildcard() {
        true => format!("localhost:{}", listen.port()),
        false => listen.to_string(),
    }
}

/// Converts a list of `id@host:port` to a list of `host:port`.
pub(super) fn without_ids(voters: &str) -> String {
    let addresses =
        elements(voters).map(|it| it.split_once('@').map_or(it, |(_, address)| address));
    addresses.collect::<Vec<_>>().join(",")
}

/// Removes the directory ids from a list of `id@host:port:directory`. Controllers choose their own.
fn without_directories(controllers: &str) -> String {
    let voters = elements(controllers).map(|it| match it.rsplit_once(':') {
        Some((voter, last)) if last.parse::<u16>().is_err() => voter,
        _ => it,
    });
    voters.collect::<Vec<_>>().join(",")
}
