//! [`SecurityFiles`]: the certificates, the administrator's password and the client configurations
//! of a secure development cluster.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::Serialize;

use super::node_name::{DevNodeName, DevNodeRole};
use crate::certs::{
    AUTHORITY_DAYS, CERTIFICATE_DAYS, CertificateDirectory, LOOPBACK_HOSTS, read_certificate,
};
use crate::connection::{Credentials, Login, Material};
use crate::failure::{Failure, Result};
use crate::files::{self, Readers};
use crate::password;

/// The name of the first administrator.
const ADMINISTRATOR: &str = "admin";
/// The common name of the client certificate that the controllers accept as a super user's.
pub(super) const OPERATOR: &str = "dev-operator";
/// A certificate that expires within this time is renewed when the cluster starts.
const RENEWAL_PERIOD: Duration = Duration::from_secs(30 * 24 * 60 * 60);
const HEAD: &str = "# Written by `trimaran dev` at each start: changes made here are lost.";

/// The absolute paths of the files. The JSON form shows those that clients need.
#[derive(Debug, Clone, Serialize)]
pub(super) struct SecurityFiles {
    pub(super) user: &'static str,
    pub(super) password_file: PathBuf,
    pub(super) ca_file: PathBuf,
    pub(super) kcat_config: PathBuf,
    pub(super) client_properties: PathBuf,
    pub(super) curl_config: PathBuf,
    #[serde(skip)]
    pub(super) certificates: CertificateDirectory,
}

impl SecurityFiles {
    /// Returns the paths in the cluster's `directory`.
    pub(super) fn new(directory: &Path) -> Self {
        let client = directory.join("client");
        Self {
            user: ADMINISTRATOR,
            password_file: client.join("admin.password"),
            ca_file: client.join("ca.pem"),
            kcat_config: client.join("kcat.conf"),
            client_properties: client.join("client.properties"),
            curl_config: client.join("curl.conf"),
            certificates: CertificateDirectory::new(directory.join("certs")),
        }
    }

    /// Returns the credentials of a super user on nodes of `role`.
    pub(super) fn credentials(&self, role: DevNodeRole) -> Credentials {
        match role {
            DevNodeRole::Broker => Credentials {
                login: Some(Login::Password {
                    user: self.user.to_owned(),
                    password: Some(Material::File(self.password_file.clone())),
                }),
                certificate: None,
            },
            DevNodeRole::Controller => Credentials {
                login: None,
                certificate: Some(Material::File(self.certificates.keystore_path(OPERATOR))),
            },
        }
    }

    /// Creates the files that are missing, renews certificates that expire soon, and rewrites the
    /// client configurations. The CA and the password never change.
    pub(super) fn write(&self, nodes: &[DevNodeName], bootstrap_servers: &str) -> Result {
        self.write_certificates(nodes)?;
        if !self.password_file.exists() {
            let line = format!("{}\n", password::generate());
            files::create(&self.password_file, &line, Readers::Owner)?;
        }
        let authority = files::read_value(&self.certificates.authority_path())?;
        files::replace(&self.ca_file, &format!("{authority}\n"), Readers::Everyone)?;
        self.write_client_configs(bootstrap_servers)
    }

    fn write_certificates(&self, nodes: &[DevNodeName]) -> Result {
        let certificates = &self.certificates;
        let is_new = !certificates.has_authority();
        if is_new {
            certificates.create_authority("Trimaran development CA", AUTHORITY_DAYS)?;
        }
        let is_due = |name: &str| {
            let current = read_certificate(&certificates.keystore_path(name));
            is_new || !current.is_ok_and(|it| it.not_after > SystemTime::now() + RENEWAL_PERIOD)
        };
        let hosts = LOOPBACK_HOSTS.map(str::to_owned);
        for name in nodes
            .iter()
            .map(ToString::to_string)
            .filter(|name| is_due(name))
        {
            let node = name.parse::<trimaran_certificates::NodeName>();
            let node = node.map_err(|error| Failure::failed(format!("{name}: {error}")))?;
            certificates.issue_node(&name, &[node], &hosts, CERTIFICATE_DAYS)?;
        }
        if is_due(OPERATOR) {
            certificates.issue_client(OPERATOR, CERTIFICATE_DAYS)?;
        }
        Ok(())
    }

    fn write_client_configs(&self, bootstrap_servers: &str) -> Result {
        let (user, password) = (self.user, files::read_value(&self.password_file)?);
        let ca_file = self.ca_file.to_string_lossy();
        let shared = format!(
            "{HEAD}\nbootstrap.servers={bootstrap_servers}\nsecurity.protocol=SASL_SSL\n\
             sasl.mechanism=SCRAM-SHA-512"
        );
        let kcat = format!(
            "{shared}\nsasl.username={user}\nsasl.password={password}\nssl.ca.location={ca_file}\n"
        );
        let jaas = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required username={} \
             password={};",
            double_quoted(user),
            double_quoted(&password)
        );
        let java = format!(
            "{shared}\nsasl.jaas.config={}\nssl.truststore.type=PEM\nssl.truststore.location={}\n",
            property_value(&jaas),
            property_value(&ca_file)
        );
        let curl = format!(
            "{HEAD}\ncacert = {}\nuser = {}\n",
            double_quoted(&ca_file),
            double_quoted(&format!("{user}:{password}"))
        );
        files::replace(&self.kcat_config, &kcat, Readers::Owner)?;
        files::replace(&self.client_properties, &java, Readers::Owner)?;
        files::replace(&self.curl_config, &curl, Readers::Owner)
    }
}

/// Quotes a string for JAAS and for curl's configuration file.
fn double_quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Escapes a value for a Java properties file, which Kafka's tools read as Latin-1.
fn property_value(text: &str) -> String {
    let units = text.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(b'\\') => "\\\\".to_owned(),
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    });
    units.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [DevNodeName; 2] = [DevNodeName::controller(1), DevNodeName::broker(1)];

    #[test]
    fn restart_renews_only_expiring_certificates() {
        let directory = tempfile::tempdir().unwrap();
        let security = SecurityFiles::new(directory.path());
        security.write(&NODES, "localhost:1").unwrap();
        let certificates = &security.certificates;
        let unchanged = || {
            let keystore = certificates.keystore_path("broker-1");
            [&security.ca_file, &security.password_file, &keystore]
                .map(|path| files::read_value(path).unwrap())
        };
        let before = unchanged();
        certificates.issue_client(OPERATOR, 1).unwrap();
        security.write(&NODES, "localhost:1").unwrap();
        assert_eq!(unchanged(), before);
        let operator = read_certificate(&certificates.keystore_path(OPERATOR)).unwrap();
        assert!(operator.not_after > SystemTime::now() + RENEWAL_PERIOD);
    }

    #[test]
    fn files_with_the_password_are_private() {
        let directory = tempfile::tempdir().unwrap();
        let security = SecurityFiles::new(directory.path());
        security.write(&NODES, "localhost:1").unwrap();
        let password = files::read_value(&security.password_file).unwrap();
        assert_eq!(password.len(), 24);
        for path in [
            &security.password_file,
            &security.kcat_config,
            &security.client_properties,
            &security.curl_config,
        ] {
            assert!(files::read_value(path).unwrap().contains(&password));
            assert_eq!(files::mode(path), 0o600);
        }
    }

    #[test]
    fn values_are_escaped_for_java_and_curl() {
        assert_eq!(property_value("/a b\\ü𝄞"), r"/a b\\\u00fc\ud834\udd1e");
        assert_eq!(double_quoted(r#"a"b\c"#), r#""a\"b\\c""#);
    }
}
