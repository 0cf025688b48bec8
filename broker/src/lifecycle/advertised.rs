//! At which address others reach a listener, where the configuration does not say it.
//!
//! Kafka refuses to start where a listener takes every address of the machine and nothing is advertised,
//! or looks up the machine's own name, which Debian has at 127.0.1.1. What works in more places is the
//! address at which this machine talks to the controllers: whoever is in the cluster comes that way.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{UdpSocket, lookup_host};
use trimaran_config::Address;

use super::Fatal;

/// Where others reach the listener that is configured as `listening` and open at `bound`.
pub(super) async fn advertised(
    configured: Option<&Address>,
    listening: &Address,
    bound: SocketAddr,
    controllers: &[String],
) -> Result<String, Fatal> {
    let with_host = configured.filter(|address| !address.host().is_empty());
    let address = match said(with_host, listening, bound) {
        Some(address) => address,
        None => own(bound, controllers).await?,
    };
    let address = match configured.unwrap_or(&address).port() {
        0 => address.with_port(bound.port()),
        port => address.with_port(port),
    };
    Ok(address.to_string())
}

/// The address that the configuration says: the name of a listener is worth more than what it stands for
/// today. `None` where it says every address.
fn said(configured: Option<&Address>, listening: &Address, bound: SocketAddr) -> Option<Address> {
    match configured {
        Some(address) => Some(address.clone()),
        None if listening.is_wildcard() => None,
        None if listening.ip().is_some() || listening.host() == "localhost" => {
            Some(bound.ip().into())
        }
        None => Some(listening.clone()),
    }
}

async fn own(bound: SocketAddr, controllers: &[String]) -> Result<Address, Fatal> {
    let mut towards_controllers = Vec::new();
    for controller in controllers {
        // Whoever is not found now may be found later; the others tell as well.
        for place in lookup_host(controller).await.into_iter().flatten() {
            towards_controllers.extend(source(place).await);
        }
    }
    let name = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let named = lookup_host((name, 0)).await.into_iter().flatten();
    let named: Vec<IpAddr> = named.map(|place| place.ip()).collect();
    let ip = choose(bound.is_ipv4(), &towards_controllers, &named)
        .ok_or(Fatal::NoAddress { listener: bound })?;
    if ip.is_loopback() {
        tracing::warn!(
            listener = %bound,
            advertised = %ip,
            "no address of this machine is known but loopback: for clients on other machines, set \
             advertised.listeners.client and advertised.listeners.inter_node"
        );
    } else {
        tracing::info!(
            listener = %bound,
            advertised = %ip,
            "advertising this machine's address; advertised.listeners.* set another one"
        );
    }
    Ok(ip.into())
}

/// The address that this machine has on its way to `place`. Nothing is sent.
async fn source(place: SocketAddr) -> io::Result<IpAddr> {
    let any: IpAddr = match place {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(place).await?;
    Ok(socket.local_addr()?.ip())
}

/// The first address that other machines can use; loopback only where a controller is on this machine.
fn choose(ipv4_only: bool, towards_controllers: &[IpAddr], named: &[IpAddr]) -> Option<IpAddr> {
    let fits = |ip: &&IpAddr| (ip.is_ipv4() || !ipv4_only) && !ip.is_unspecified();
    let is_reachable = |ip: &&IpAddr| {
        let is_local = matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
        !ip.is_loopback() && !is_local
    };
    let all = towards_controllers.iter().chain(named);
    let mut reachable = all.filter(fits).filter(is_reachable);
    let found = reachable
        .next()
        .or_else(|| towards_controllers.iter().find(fits));
    found.copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_configuration_says_counts() {
        let listen = |text: &str| Address::to_listen(text, 8082).unwrap();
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
            let said = |configured| said(configured, &listening, bound);
            let shown = said(None).map(|address| address.to_string());
            assert_eq!(shown.as_deref(), expected, "{listening}");
            let other = listen("outside:9");
            assert_eq!(said(Some(&other)), Some(other.clone()));
        }
    }

    #[tokio::test]
    async fn an_advertised_address_without_a_host_gets_the_default_host() {
        let listening = Address::to_listen("localhost:5", 9092).unwrap();
        let bound = "127.0.0.1:5".parse().unwrap();
        for (text, expected) in [
            ("PLAINTEXT://:19092", "127.0.0.1:19092"),
            ("PLAINTEXT://:0", "127.0.0.1:5"),
        ] {
            let configured = Address::to_advertise(text, 9092).unwrap();
            let address = advertised(Some(&configured), &listening, bound, &[]).await;
            assert_eq!(address.unwrap(), expected);
        }
    }

    #[test]
    fn a_wildcard_is_answered_with_an_address_that_others_can_use() {
        let ips = |texts: &[&str]| -> Vec<IpAddr> {
            texts.iter().map(|text| text.parse().unwrap()).collect()
        };
        for (ipv4_only, controllers, named, expected) in [
            (true, &["10.0.0.1"][..], &["10.9.9.9"][..], Some("10.0.0.1")),
            (true, &["127.0.0.1", "10.0.0.1"], &[], Some("10.0.0.1")),
            (true, &["127.0.0.1"], &["10.9.9.9"], Some("10.9.9.9")),
            (true, &["127.0.0.1"], &["127.0.1.1"], Some("127.0.0.1")),
            (true, &["2001:db8::1"], &["10.9.9.9"], Some("10.9.9.9")),
            (false, &["2001:db8::1"], &["10.9.9.9"], Some("2001:db8::1")),
            (false, &["::1"], &["fe80::1", "10.9.9.9"], Some("10.9.9.9")),
            // Other brokers may be elsewhere, and would call themselves.
            (true, &[], &["127.0.1.1"], None),
            (true, &[], &[], None),
        ] {
            let found = choose(ipv4_only, &ips(controllers), &ips(named));
            let expected = expected.map(|text| text.parse().unwrap());
            assert_eq!(found, expected, "{controllers:?} {named:?}");
        }
    }
}
