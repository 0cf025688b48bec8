//! Determines the advertised address of a listener when none is configured, and warns about
//! advertised names that do not resolve.
//!
//! For a wildcard listener without an advertised address, Kafka either fails to start or resolves
//! the host name, which Debian maps to 127.0.1.1. Trimaran uses the source address of its route to
//! the controllers instead, which the other nodes of the cluster can usually reach.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::net::{UdpSocket, lookup_host};
use trimaran_config::Address;
use trimaran_metadata::BrokerRegistration;
use trimaran_transport::lookup_ips;

use super::Fatal;

/// How long after the start the advertised names are checked. An orchestrator may publish the name of
/// a node only once the node is running.
const NAME_CHECK_DELAY: Duration = Duration::from_secs(10);

/// Returns the address to advertise for a listener that is configured as `listening` and bound to
/// `bound`.
pub(super) async fn advertised_address(
    configured: Option<&Address>,
    listening: &Address,
    bound: SocketAddr,
    controllers: &[String],
) -> Result<String, Fatal> {
    let with_host = configured.filter(|address| !address.host().is_empty());
    let address = match resolve(with_host, listening, bound) {
        Some(address) => address,
        None => detect_address(bound, controllers).await?,
    };
    let address = match configured.unwrap_or(&address).port() {
        0 => address.with_port(bound.port()),
        port => address.with_port(port),
    };
    Ok(address.to_string())
}

/// Logs one warning if any host name in `registration` does not resolve a while after the start. That
/// is not an error, because a name for outside clients need not resolve here.
pub(super) async fn warn_about_unresolved_names(registration: &BrokerRegistration) {
    tokio::time::sleep(NAME_CHECK_DELAY).await;
    let addresses = [
        &registration.inter_node_address,
        &registration.client_address,
    ]
    .into_iter()
    .chain(&registration.kafka_address)
    .chain(registration.listeners.iter().map(|it| &it.address));
    let hosts: BTreeSet<&str> = addresses.map(|address| host_of(address)).collect();
    let errors = join_all(hosts.iter().map(|host| lookup_error(host))).await;
    let errors: Vec<String> = errors.into_iter().flatten().collect();
    if !errors.is_empty() {
        tracing::warn!(
            cause = errors.join("; "),
            "an advertised host name does not resolve on this node; clients and nodes that cannot \
             resolve it either will fail to connect. Correct advertised.listeners or add the name \
             to DNS, unless it is only meant for clients in another network"
        );
    }
}

async fn lookup_error(host: &str) -> Option<String> {
    let error = lookup_ips(host).await.err()?;
    Some(format!("{host}: {error}"))
}

/// Returns the host of `host:port`, without the brackets of an IPv6 address.
pub(super) fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']'])
}

/// Returns the advertised address that follows from the configuration, or `None` for a wildcard
/// listener. A host name is preferred to the IP address that it currently resolves to.
fn resolve(
    configured: Option<&Address>,
    listening: &Address,
    bound: SocketAddr,
) -> Option<Address> {
    match configured {
        Some(address) => Some(address.clone()),
        None if listening.is_wildcard() => None,
        None if listening.ip().is_some() || listening.host() == "localhost" => {
            Some(bound.ip().into())
        }
        None => Some(listening.clone()),
    }
}

async fn detect_address(bound: SocketAddr, controllers: &[String]) -> Result<Address, Fatal> {
    // A simulated node has neither a routing table nor a machine name.
    if trimaran_runtime::is_simulated() {
        return Err(Fatal::NoAddress { listener: bound });
    }
    let mut route_sources = Vec::new();
    for controller in controllers {
        // Skip a controller whose name does not resolve yet. Any other controller gives the same
        // information.
        for address in lookup_host(controller).await.into_iter().flatten() {
            route_sources.extend(source_ip(address).await);
        }
    }
    let name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let hostname_ips = lookup_ips(&name).await.unwrap_or_default();
    let ip = choose_advertised_ip(bound.is_ipv4(), &route_sources, &hostname_ips)
        .ok_or(Fatal::NoAddress { listener: bound })?;
    if ip.is_loopback() {
        tracing::warn!(
            listener = %bound,
            advertised = %ip,
            "only a loopback address was found for this machine; for clients on other machines, \
             set advertised.listeners and advertised.listeners.inter_node"
        );
    } else {
        tracing::info!(
            listener = %bound,
            advertised = %ip,
            "advertising this machine's address; set advertised.listeners.* to override it"
        );
    }
    Ok(ip.into())
}

/// Returns the source IP address of the route to `address`. No packet is sent.
async fn source_ip(address: SocketAddr) -> io::Result<IpAddr> {
    let unspecified_ip: IpAddr = match address {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((unspecified_ip, 0)).await?;
    socket.connect(address).await?;
    Ok(socket.local_addr()?.ip())
}

/// Returns the first address that other machines can reach. Falls back to loopback only if a
/// controller runs on this machine.
fn choose_advertised_ip(
    ipv4_only: bool,
    route_sources: &[IpAddr],
    hostname_ips: &[IpAddr],
) -> Option<IpAddr> {
    let is_usable = |ip: &&IpAddr| (ip.is_ipv4() || !ipv4_only) && !ip.is_unspecified();
    let is_reachable = |ip: &&IpAddr| {
        let is_link_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        !ip.is_loopback() && !is_link_local
    };
    let candidates = route_sources.iter().chain(hostname_ips);
    let mut reachable = candidates.filter(is_usable).filter(is_reachable);
    let chosen = reachable
        .next()
        .or_else(|| route_sources.iter().find(is_usable));
    chosen.copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_address_takes_precedence() {
        let listen = |text: &str| Address::parse_listen(text, 8082).unwrap();
        let table = [
            ("127.0.0.1:0", "127.0.0.1:5", Some("127.0.0.1:0")),
            ("localhost:5", "127.0.0.1:5", Some("127.0.0.1:0")),
            ("[::1]:5", "[::1]:5", Some("[::1]:0")),
            ("broker-1:5", "10.0.0.1:5", Some("broker-1:5")),
            ("0.0.0.0:5", "0.0.0.0:5", None),
            ("[::]:5", "[::]:5", None),
            (":5", "[::]:5", None),
        ];
        for (listening, bound, expected) in table {
            let (listening, bound) = (listen(listening), bound.parse().unwrap());
            let resolve = |configured| resolve(configured, &listening, bound);
            let resolved = resolve(None).map(|address| address.to_string());
            assert_eq!(resolved.as_deref(), expected, "{listening}");
            let other = listen("outside:9");
            assert_eq!(resolve(Some(&other)), Some(other.clone()));
        }
    }

    #[tokio::test]
    async fn an_advertised_address_without_a_host_gets_the_default_host() {
        let listening = Address::parse_listen("localhost:5", 9092).unwrap();
        let bound = "127.0.0.1:5".parse().unwrap();
        for (text, expected) in [
            ("PLAINTEXT://:19092", "127.0.0.1:19092"),
            ("PLAINTEXT://:0", "127.0.0.1:5"),
        ] {
            let configured = Address::parse_advertised(text, 9092).unwrap();
            let address = advertised_address(Some(&configured), &listening, bound, &[]).await;
            assert_eq!(address.unwrap(), expected);
        }
    }

    #[test]
    fn certificate_must_name_the_advertised_host() {
        let certificate = trimaran_transport::CertificateInfo {
            subject: "CN=127.0.0.1".to_owned(),
            nodes: Vec::new(),
            hosts: ["::1", "Broker", "*.example.com"].map(str::to_owned).into(),
            not_before: std::time::UNIX_EPOCH,
            not_after: std::time::UNIX_EPOCH,
        };
        for (address, expected) in [
            ("[::1]:9092", true),
            ("broker:9092", true),
            ("b1.example.com:9092", true),
            ("b1.eu.example.com:9092", false),
            ("127.0.0.1:9092", false),
        ] {
            assert_eq!(
                certificate.names_host(host_of(address)),
                expected,
                "{address}"
            );
        }
    }

    #[test]
    fn wildcard_listener_advertises_a_routable_address() {
        let ips = |texts: &[&str]| -> Vec<IpAddr> {
            texts.iter().map(|text| text.parse().unwrap()).collect()
        };
        for (ipv4_only, controllers, hostname_ips, expected) in [
            (true, &["10.0.0.1"][..], &["10.9.9.9"][..], Some("10.0.0.1")),
            (true, &["127.0.0.1", "10.0.0.1"], &[], Some("10.0.0.1")),
            (true, &["127.0.0.1"], &["10.9.9.9"], Some("10.9.9.9")),
            (true, &["127.0.0.1"], &["127.0.1.1"], Some("127.0.0.1")),
            (true, &["2001:db8::1"], &["10.9.9.9"], Some("10.9.9.9")),
            (false, &["2001:db8::1"], &["10.9.9.9"], Some("2001:db8::1")),
            (false, &["::1"], &["fe80::1", "10.9.9.9"], Some("10.9.9.9")),
            // Brokers on other machines would connect to themselves at a loopback address.
            (true, &[], &["127.0.1.1"], None),
            (true, &[], &[], None),
        ] {
            let chosen = choose_advertised_ip(ipv4_only, &ips(controllers), &ips(hostname_ips));
            let expected = expected.map(|text| text.parse().unwrap());
            assert_eq!(chosen, expected, "{controllers:?} {hostname_ips:?}");
        }
    }
}
