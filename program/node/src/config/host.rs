//! [`Host`]: the facts about this machine on which defaults depend.

use std::net::{SocketAddr, ToSocketAddrs as _, UdpSocket};
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

/// How long the start waits for the resolver.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(1);

/// The machine on which a node runs.
pub(super) trait Host {
    /// Returns whether `path` exists.
    fn exists(&self, path: &Path) -> bool;
    /// Returns whether `path` is on another mount than the root directory. It need not exist.
    fn is_on_volume(&self, path: &Path) -> bool;

    /// Returns whether `name` resolves to an address of this machine other than loopback.
    fn is_own_name(&self, name: &str) -> bool;
    /// Returns the machine's host name.
    fn name(&self) -> String;
}

/// The real file system and network interfaces.
pub(super) struct ThisMachine;

impl Host for ThisMachine {
    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn is_on_volume(&self, path: &Path) -> bool {
        let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let mut points = mounts.lines().filter_map(|line| line.split(' ').nth(4));
        points.any(|point| point != "/" && path.starts_with(point.replace("\\040", " ")))
    }

    fn name(&self) -> String {
        rustix::system::uname()
            .nodename()
            .to_string_lossy()
            .into_owned()
    }

    fn is_own_name(&self, name: &str) -> bool {
        let (sender, receiver) = mpsc::channel();
        let name = name.to_owned();
        // A lookup cannot be cancelled, so it runs on a thread that may outlive the wait.
        let lookup = std::thread::Builder::new().spawn(move || {
            let is_own = |it: SocketAddr| !it.ip().is_loopback() && UdpSocket::bind(it).is_ok();
            let addresses = (name.as_str(), 0).to_socket_addrs();
            sender.send(addresses.into_iter().flatten().any(is_own))
        });
        lookup.is_ok() && receiver.recv_timeout(RESOLVE_TIMEOUT) == Ok(true)
    }
}
