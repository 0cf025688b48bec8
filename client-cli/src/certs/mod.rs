//! `trimaran certs`: creates a CA, and certificates for nodes and clients. It needs no cluster.

mod directory;
mod list;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use trimaran_certificates::{NodeName, NodeRole};

pub(crate) use directory::{
    AUTHORITY_DAYS, CERTIFICATE_DAYS, COMMON_NAME_RULES, CertificateDirectory, LOOPBACK_HOSTS,
    read_certificate,
};

use crate::failure::{Failure, Result};
use crate::files;
use crate::output::{Printer, notice};
use directory::IssuerFiles;
use list::CertificateFile;

/// The longest validity, in days.
const DAYS_MAX: i64 = 36_500;
/// The longest common name that X.509 allows.
const NAME_LENGTH_MAX: usize = 64;

/// Arguments of `trimaran certs`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran certs create-ca
  trimaran certs create-node controller-1 --host controller-1.example.com
  trimaran certs create-node broker-1 --host broker-1.example.com,10.0.0.11
  trimaran certs create-node broker-1 --force     (renews it)
  trimaran certs create-client alice")]
pub(crate) struct CertsArguments {
    /// The directory with the CA and the certificates.
    #[arg(long, global = true, value_name = "DIR", default_value = "certs")]
    dir: PathBuf,
    #[command(subcommand)]
    command: CertsCommand,
}

#[derive(Debug, Subcommand)]
enum CertsCommand {
    /// Create the cluster's certificate authority: ca.pem and ca.key. It is never overwritten.
    CreateCa {
        /// The CA's common name.
        #[arg(long, default_value = "Trimaran CA")]
        name: String,
        /// How many days the CA is valid.
        #[arg(long, default_value_t = AUTHORITY_DAYS, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX))]
        days: u32,
    },
    /// Create the key and the certificate of a broker or a controller, in NODE.pem.
    CreateNode {
        /// The role and node.id, such as broker-1. Name a broker and a controller to let both use
        /// one file.
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<NodeName>,
        /// The host names and IP addresses that clients connect to, comma-separated. Default: those
        /// of the certificate that is renewed, otherwise localhost.
        #[arg(long = "host", value_name = "HOST", value_delimiter = ',')]
        hosts: Vec<String>,
        #[command(flatten)]
        options: IssueOptions,
        #[command(flatten)]
        issuer: IssuerOptions,
    },
    /// Create the key and the certificate with which a client logs in, in NAME.pem.
    CreateClient {
        /// The client's name, which becomes the subject CN=NAME.
        #[arg(value_parser = parse_client_name)]
        name: String,
        #[command(flatten)]
        options: IssueOptions,
        #[command(flatten)]
        issuer: IssuerOptions,
    },
    /// Show the holder, the hosts and the expiry of each certificate.
    #[command(visible_alias = "ls")]
    List,
}

#[derive(Debug, Clone, Copy, Args)]
struct IssueOptions {
    /// How many days the certificate is valid.
    #[arg(long, default_value_t = CERTIFICATE_DAYS, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX))]
    days: u32,
    /// Renew an existing certificate. A running node reloads its file.
    #[arg(long)]
    force: bool,
}

#[derive(Debug, Args)]
struct IssuerOptions {
    /// The certificate of the CA that signs. Default: ca.pem in the directory.
    #[arg(long, value_name = "FILE", requires = "issuer_key")]
    issuer_cert: Option<PathBuf>,
    /// The unencrypted key of that CA: PKCS#1, SEC1 or PKCS#8. Default: ca.key in the directory.
    #[arg(long, value_name = "FILE", requires = "issuer_cert")]
    issuer_key: Option<PathBuf>,
}

impl CertsCommand {
    /// Returns the CA that `--issuer-cert` and `--issuer-key` name.
    fn issuer_files(&self) -> Result<Option<IssuerFiles>> {
        let (Self::CreateNode { issuer, .. } | Self::CreateClient { issuer, .. }) = self else {
            return Ok(None);
        };
        let (Some(certificate), Some(key)) = (&issuer.issuer_cert, &issuer.issuer_key) else {
            return Ok(None);
        };
        Ok(Some(IssuerFiles {
            certificate: files::absolute(certificate)?,
            key: files::absolute(key)?,
        }))
    }
}

impl CertsArguments {
    pub(crate) fn run(self, mut printer: Printer) -> Result {
        let directory = CertificateDirectory::new(files::absolute(&self.dir)?)
            .with_issuer(self.command.issuer_files()?);
        let (path, next_steps) = match self.command {
            CertsCommand::List => return list::run(&directory, &mut printer),
            CertsCommand::CreateCa { name, days } => create_ca(&directory, &name, days)?,
            CertsCommand::CreateNode {
                nodes,
                hosts,
                options,
                ..
            } => create_node(&directory, nodes, hosts, options)?,
            CertsCommand::CreateClient { name, options, .. } => {
                create_client(&directory, &name, options)?
            }
        };
        let created = CertificateFile::read(&path)?;
        let authority = CertificateFile::read(&directory.authority_path())?;
        if authority.days_left < created.days_left {
            let expiry = authority.expires;
            notice(&format!("warning: the CA expires first, at {expiry}"));
        }
        printer.result(&created, |created| {
            let (file, expiry) = (created.file.display(), &created.expires);
            format!("wrote {file}, valid until {expiry}\n\n{next_steps}")
        })
    }
}

/// Creates the CA, and returns its certificate's path and the next steps.
fn create_ca(directory: &CertificateDirectory, name: &str, days: u32) -> Result<(PathBuf, String)> {
    directory.create_authority(name, days)?;
    let next_steps = format!(
        "Every node and client needs ca.pem. Keep {} secret and off the nodes: it can issue a \
         certificate for any node or user.\nNext: trimaran certs create-node broker-1 --host HOST",
        directory.authority_key_path().display()
    );
    Ok((directory.authority_path(), next_steps))
}

/// Issues a node's certificate, and returns its path and the settings that use it.
fn create_node(
    directory: &CertificateDirectory,
    mut nodes: Vec<NodeName>,
    mut hosts: Vec<String>,
    options: IssueOptions,
) -> Result<(PathBuf, String)> {
    let name = match nodes[..] {
        [node] => node.to_string(),
        [first, second] if first.role != second.role => first.to_string(),
        _ => {
            return Err(Failure::usage(
                "a certificate is for at most one broker and one controller",
            )
            .try_next("the command once for each node"));
        }
    };
    let path = directory.keystore_path(&name);
    check_overwrite(&path, options)?;
    // A renewed certificate must still serve the processes and the clients that use the old one.
    if let Ok(old) = read_certificate(&path) {
        if hosts.is_empty() {
            hosts = old.hosts;
        }
        if nodes.iter().all(|node| old.nodes.contains(node)) {
            nodes = old.nodes;
        }
    }
    if hosts.is_empty() {
        hosts = LOOPBACK_HOSTS.map(str::to_owned).to_vec();
    }
    directory.issue_node(&name, &nodes, &hosts, options.days)?;
    let mut text = format!(
        "Clients can connect to it as {} (--host).\nCopy it and ca.pem to the node, and set, with \
         the paths there:\n  ssl.keystore.location = {}\n  ssl.truststore.location = {}",
        hosts.join(", "),
        toml_string(&path),
        toml_string(&directory.authority_path()),
    );
    if nodes.iter().any(|node| node.role == NodeRole::Broker) {
        text.push_str(
            "\nFor TLS and logins on a broker, also set:\n  listeners = \
             \"SASL_SSL://0.0.0.0:9092,HTTPS://0.0.0.0:8082,INTER_NODE://0.0.0.0:8083\"\n  \
             bootstrap.admin.user = \"admin\"\n  bootstrap.admin.password.file = \"FILE\"",
        );
    }
    Ok((path, text))
}

/// Issues a client's certificate, and returns its path and instructions for its use.
fn create_client(
    directory: &CertificateDirectory,
    name: &str,
    options: IssueOptions,
) -> Result<(PathBuf, String)> {
    let path = directory.keystore_path(name);
    check_overwrite(&path, options)?;
    directory.issue_client(name, options.days)?;
    let text = format!(
        "Its principal is User:CN={name}. The second of these broker settings makes it \
         User:{name}:\n  ssl.client.auth = \"requested\"\n  ssl.principal.mapping.rules = \
         \"{COMMON_NAME_RULES}\"\nTo log in with it:\n  trimaran whoami --server \
         https://HOST:8082 --ca-file {} --cert-file {}",
        directory.authority_path().display(),
        path.display(),
    );
    Ok((path, text))
}

fn check_overwrite(path: &Path, options: IssueOptions) -> Result {
    if path.exists() && !options.force {
        return Err(
            Failure::failed(format!("{} already exists", path.display()))
                .try_next("the same command with --force, to renew the certificate"),
        );
    }
    Ok(())
}

fn toml_string(path: &Path) -> String {
    toml::Value::from(path.to_string_lossy().as_ref()).to_string()
}

/// Accepts names that are safe as file names, and that cannot replace the CA's or a node's file.
fn parse_client_name(name: &str) -> Result<String, String> {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '@');
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric())
        || !name.chars().all(is_legal)
        || name.len() > NAME_LENGTH_MAX
    {
        return Err(format!(
            "expected at most {NAME_LENGTH_MAX} letters, digits and the characters . - _ @, \
             starting with a letter or a digit"
        ));
    }
    let lower_case = name.to_ascii_lowercase();
    if lower_case == "ca" || lower_case.parse::<NodeName>().is_ok() {
        return Err("this name is reserved for the CA or a node".to_owned());
    }
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NEW: IssueOptions = IssueOptions {
        days: 10,
        force: false,
    };
    const RENEW: IssueOptions = IssueOptions {
        days: 20,
        force: true,
    };

    fn directory_with_ca() -> (tempfile::TempDir, CertificateDirectory) {
        let temporary = tempfile::tempdir().unwrap();
        let directory = CertificateDirectory::new(temporary.path().join("certs"));
        create_ca(&directory, "test", 30).unwrap();
        (temporary, directory)
    }

    #[test]
    fn ca_is_never_overwritten() {
        let (_temporary, directory) = directory_with_ca();
        let key_path = directory.authority_key_path();
        let key = files::read_value(&key_path).unwrap();
        assert_eq!(files::mode(&key_path), 0o600);
        assert!(create_ca(&directory, "test", 30).is_err());
        std::fs::remove_file(directory.authority_path()).unwrap();
        assert!(create_ca(&directory, "test", 30).is_err());
        assert_eq!(files::read_value(&key_path).unwrap(), key);
    }

    #[test]
    fn renewal_needs_force_and_keeps_the_nodes_and_hosts() {
        let (_temporary, directory) = directory_with_ca();
        let nodes = vec![NodeName::broker(1), NodeName::controller(1)];
        let hosts = vec!["b1.example".to_owned()];
        let (path, _) = create_node(&directory, nodes.clone(), hosts.clone(), NEW).unwrap();
        let old = read_certificate(&path).unwrap();
        let renew = |options| create_node(&directory, nodes[..1].to_vec(), Vec::new(), options);
        assert!(renew(NEW).unwrap_err().text().contains("--force"));
        renew(RENEW).unwrap();
        let new = read_certificate(&path).unwrap();
        assert!(new.not_after > old.not_after);
        assert_eq!((new.nodes, new.hosts), (nodes, hosts));
        assert_eq!(files::mode(&path), 0o600);
    }

    #[test]
    fn issuer_outside_the_directory_signs_and_is_not_copied() {
        let (temporary, authority) = directory_with_ca();
        let output = temporary.path().join("output");
        let issue = |certificate| {
            let key = authority.authority_key_path();
            let issuer = Some(IssuerFiles { certificate, key });
            let directory = CertificateDirectory::new(output.clone()).with_issuer(issuer);
            create_node(&directory, vec![NodeName::broker(0)], Vec::new(), NEW)
        };
        let missing = issue(temporary.path().join("tls.crt")).unwrap_err();
        assert!(missing.text().contains("tls.crt"), "{}", missing.text());
        let (path, _) = issue(authority.authority_path()).unwrap();
        assert_eq!(path, output.join("broker-0.pem"));
        assert_eq!(std::fs::read_dir(&output).unwrap().count(), 1);
    }

    #[test]
    fn two_brokers_cannot_share_a_certificate() {
        let (_temporary, directory) = directory_with_ca();
        let nodes = vec![NodeName::broker(1), NodeName::broker(2)];
        assert!(create_node(&directory, nodes, Vec::new(), NEW).is_err());
    }

    #[test]
    fn printed_rule_maps_a_client_certificate_to_its_name() {
        let (_temporary, directory) = directory_with_ca();
        let (path, text) = create_client(&directory, "alice", NEW).unwrap();
        assert!(text.contains(COMMON_NAME_RULES), "{text}");
        let mapping: trimaran_security::PrincipalMapping = COMMON_NAME_RULES.parse().unwrap();
        let principal = mapping.principal(&read_certificate(&path).unwrap().subject);
        assert_eq!(principal.unwrap().to_string(), "User:alice");
    }

    #[test]
    fn client_name_cannot_select_another_file() {
        for name in ["ca", "CA", "broker-1", "../x", "a/b", ".x", "", "a,O=b"] {
            assert!(parse_client_name(name).is_err(), "{name}");
        }
        assert!(parse_client_name("alice@example.com").is_ok());
    }
}
