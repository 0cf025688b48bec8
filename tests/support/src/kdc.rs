//! [`Kdc`]: a Kerberos realm, served by MIT's `krb5kdc` on a loopback port.

use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};

use crate::{free_port, skip};

/// Debian installs the KDC's programs here, which is not on every user's path.
const PROGRAMS: &str = "/usr/sbin";
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running KDC. Dropping it kills the process.
#[derive(Debug)]
pub struct Kdc {
    directory: PathBuf,
    process: Child,
}

impl Kdc {
    /// The name of the realm.
    pub const REALM: &str = "TRIMARAN.TEST";
    /// The name of the configuration file for clients and servers in the KDC's directory.
    pub const CONFIG_FILE: &str = "krb5.conf";

    /// Creates a realm in `directory`. Returns `None`, and reports the test as skipped, if the KDC is
    /// not installed.
    pub fn start(directory: &Path) -> Result<Option<Self>> {
        let is_installed = |name: &&str| Path::new(PROGRAMS).join(name).exists();
        if !["krb5kdc", "kadmin.local"].iter().all(is_installed) {
            skip("krb5-kdc and krb5-admin-server are not installed");
            return Ok(None);
        }
        let port = free_port()?;
        write_configs(directory, port)?;
        run(program(directory, "kdb5_util").args(["create", "-s", "-P", "master"]))?;
        let mut command = program(directory, "krb5kdc");
        let process = command.arg("-n").stderr(Stdio::null()).spawn()?;
        let directory = directory.to_owned();
        let kdc = Self { directory, process };
        let deadline = Instant::now() + START_TIMEOUT;
        while TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_err() {
            ensure!(Instant::now() < deadline, "the KDC did not start");
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(Some(kdc))
    }

    /// Returns the path of the configuration file for clients and servers.
    pub fn config_file(&self) -> PathBuf {
        self.directory.join(Self::CONFIG_FILE)
    }

    /// Returns a value of `KRB5_CONFIG` with which a client accepts tickets whatever its clock says.
    pub fn config_without_skew_limit(&self) -> String {
        let (shared, own) = (self.config_file(), self.directory.join("kdc.conf"));
        format!("{}:{}", shared.display(), own.display())
    }

    /// Creates `principal`, and returns the path of a new keytab called `file_name` with its key.
    pub fn add_principal(&self, principal: &str, file_name: &str) -> Result<String> {
        self.administer(&["addprinc", "-randkey", "+requires_preauth", principal])?;
        self.change_key(principal, file_name)
    }

    /// Gives `principal` a new key, and returns the path of the keytab `file_name`, to which it is added.
    pub fn change_key(&self, principal: &str, file_name: &str) -> Result<String> {
        let keytab = self.directory.join(file_name).display().to_string();
        self.administer(&["ktadd", "-k", &keytab, principal])?;
        Ok(keytab)
    }

    fn administer(&self, arguments: &[&str]) -> Result<()> {
        run(program(&self.directory, "kadmin.local")
            .args(["-p", "admin"])
            .args(arguments))
    }
}

impl Drop for Kdc {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

/// The configuration uses no DNS. The KDC tolerates any clock, and clients do not adopt its time, so
/// that a client with a wrong clock gets as far as the server.
fn write_configs(directory: &Path, port: u16) -> Result<()> {
    let (realm, path) = (Kdc::REALM, directory.display());
    let shared = format!(
        "[libdefaults]\ndefault_realm = {realm}\ndns_lookup_kdc = false\ndns_lookup_realm = false\n\
         dns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = \"\"\nkdc_timesync = 0\n\
         udp_preference_limit = 1\n[realms]\n{realm} = {{\nkdc = 127.0.0.1:{port}\n}}\n"
    );
    let own = format!(
        "[libdefaults]\nclockskew = 86400\n[logging]\ndefault = FILE:{path}/kdc.log\n\
         [kdcdefaults]\nkdc_listen = 127.0.0.1:{port}\nkdc_tcp_listen = 127.0.0.1:{port}\n\
         [realms]\n{realm} = {{\ndatabase_name = {path}/principals\nkey_stash_file = {path}/stash\n}}\n"
    );
    std::fs::write(directory.join(Kdc::CONFIG_FILE), shared)?;
    Ok(std::fs::write(directory.join("kdc.conf"), own)?)
}

fn program(directory: &Path, name: &str) -> Command {
    let mut command = Command::new(Path::new(PROGRAMS).join(name));
    command.env("KRB5_CONFIG", directory.join(Kdc::CONFIG_FILE));
    command.env("KRB5_KDC_PROFILE", directory.join("kdc.conf"));
    command
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(())
}
