//! [`VethPair`]: a virtual Ethernet link from a second network namespace to this one's loopback
//! addresses, so that the nodes need not listen anywhere else.

use std::fs::File;
use std::io::Read as _;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, Result, ensure};

/// Creates the link. `$1` is the id of a process in the far namespace, whose own loopback stays down.
const SET_UP: &str = r#"
ip link set lo up
ip link add near type veth peer name far netns "$1"
echo 1 >/proc/sys/net/ipv4/conf/near/route_localnet
ip address add 192.0.2.1/24 dev near
ip link set near up
nsenter --net --target "$1" sh -ec '
    echo 1 >/proc/sys/net/ipv4/conf/far/route_localnet
    ip address add 192.0.2.2/24 dev far
    ip link set far up
    ip route add 127.0.0.0/8 via 192.0.2.1'
"#;

/// The link, which ends with the far namespace.
#[derive(Debug)]
pub(super) struct VethPair {
    /// Keeps the far namespace alive until its standard input is closed.
    holder: Child,
}

impl VethPair {
    /// Creates the link. Fails unless this process has an empty network namespace to itself.
    pub(super) fn create() -> Result<Self> {
        let active = Command::new("ip").args(["link", "show", "up"]).output();
        let active = active.context("cannot run ip; install iproute2")?;
        ensure!(
            active.status.success() && active.stdout.is_empty(),
            "--veth changes the network configuration, so run it in a new namespace: \
             unshare --map-root-user --net make bench ARGS='--only fan-out --veth'"
        );
        let holder = Command::new("unshare")
            .args(["--net", "sh", "-c", "echo && exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let mut pair = Self {
            holder: holder.context("cannot run unshare")?,
        };
        let output = pair.holder.stdout.as_mut().context("no output")?;
        output
            .read_exact(&mut [0])
            .context("cannot create a network namespace")?;
        let holder_id = pair.holder.id().to_string();
        let status = Command::new("sh")
            .args(["-ec", SET_UP, "sh", &holder_id])
            .status()?;
        ensure!(status.success(), "cannot create a veth pair: {status}");
        Ok(pair)
    }

    /// Returns a function that moves the calling thread into the far namespace.
    pub(super) fn enter_far_end(&self) -> Result<impl Fn() + Send + Sync + use<>> {
        let namespace = File::open(format!("/proc/{}/ns/net", self.holder.id()))?;
        Ok(move || {
            enter_network(&namespace).expect("the creator of a namespace may enter it");
        })
    }
}

#[cfg(target_os = "linux")]
fn enter_network(namespace: &File) -> Result<()> {
    use std::os::fd::AsFd as _;

    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

    Ok(move_into_link_name_space(
        namespace.as_fd(),
        Some(LinkNameSpaceType::Network),
    )?)
}

#[cfg(not(target_os = "linux"))]
fn enter_network(_namespace: &File) -> Result<()> {
    anyhow::bail!("only Linux has network namespaces")
}

impl Drop for VethPair {
    fn drop(&mut self) {
        // Waiting closes the holder's standard input, which ends it.
        let _ = self.holder.wait();
    }
}
