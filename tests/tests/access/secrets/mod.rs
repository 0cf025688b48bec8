//! No log, error, metric or response of a run contains a secret of that run.
//!
//! `clients`, `scoped_tokens` and `programs` use the secrets in valid and invalid ways, `views` reads
//! everything that the nodes show, `bundle` unpacks a support bundle, and `search` looks through the
//! collected output. A planted value, which is used where no secret belongs,
//! must be found in every kind of output.

mod bundle;
mod clients;
mod delegation_tokens;
mod programs;
mod scoped_tokens;
pub(crate) mod search;
mod views;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pkcs8::PrivateKeyInfoRef;
use pkcs8::pkcs5::pbes2::Parameters;
use reqwest::RequestBuilder;
use trimaran_tests::cluster::{ADMIN_PASSWORD, Cluster, NodeName, scenario};
use trimaran_tests::until;

use crate::access::TIMEOUT;
use crate::access::routes::get;
use crate::access::tokens::TokenIssuer;
use search::Secrets;

const PLANTED: &str = "the planted value";

/// The kinds of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    BrokerLog,
    ControllerLog,
    AuditLog,
    HttpResponse,
    KafkaResponse,
    CommandLine,
    StartUp,
    SupportBundle,
}

/// The secrets of a run and its output.
#[derive(Debug, Default)]
struct Run {
    secrets: Secrets,
    /// The planted value, which is the name of the topic and the group.
    planted: String,
    /// Each distinct output, with a description of its origin.
    outputs: BTreeMap<(Source, Vec<u8>), String>,
    /// The steps that had another result than intended, and so may not have reached their subject.
    surprises: Vec<String>,
}

impl Run {
    fn record(&mut self, source: Source, origin: &str, output: impl Into<Vec<u8>>) {
        self.outputs
            .insert((source, output.into()), origin.to_owned());
    }

    fn expect(&mut self, is_as_intended: bool, step: impl std::fmt::Display) {
        if !is_as_intended {
            self.surprises.push(format!("unexpected result: {step}"));
        }
    }

    /// Sends a request, records the headers and the body of the response, and returns its status.
    async fn send(&mut self, request: RequestBuilder) -> Result<u16> {
        let response = request.send().await?;
        let (origin, status) = (response.url().to_string(), response.status().as_u16());
        self.record(
            Source::HttpResponse,
            &origin,
            format!("{:?}", response.headers()),
        );
        self.record(Source::HttpResponse, &origin, response.bytes().await?);
        Ok(status)
    }

    /// Adds the private key in a PEM text to the secrets, and returns it in DER.
    fn add_key(&mut self, name: &str, pem: &str) -> Result<Vec<u8>> {
        let key = trimaran_certificates::read_private_key(pem.as_bytes(), None)?;
        // The private number follows version 1 and the header of an octet string. The rest of an
        // elliptic-curve key is constant or public.
        let der = key.secret_der();
        let version = der.windows(4).position(|bytes| bytes == [2, 1, 1, 4]);
        let start = version.context("not an elliptic-curve key")? + 5;
        self.secrets
            .add(name, &der[start..][..der[start - 1].into()]);
        Ok(der.to_vec())
    }

    fn check(&self) -> Result<()> {
        let search = self.secrets.searcher();
        let (mut leaks, mut with_planted) = (self.surprises.clone(), BTreeSet::new());
        for ((source, output), origin) in &self.outputs {
            let mut names = search(output);
            if names.remove(PLANTED) {
                with_planted.insert(*source);
            }
            if !names.is_empty() {
                let mut lines = output.split(|byte| *byte == b'\n');
                let line = lines.find(|line| !search(line).is_disjoint(&names));
                let line = String::from_utf8_lossy(line.unwrap_or(output));
                leaks.push(format!(
                    "{source:?} of {origin} reveals {names:?}: {line:.600}"
                ));
            }
        }
        ensure!(leaks.is_empty(), "\n{}", leaks.join("\n"));
        let sources: BTreeSet<Source> = self.outputs.keys().map(|key| key.0).collect();
        ensure!(
            with_planted == sources,
            "the planted value is only in {with_planted:?}"
        );
        Ok(())
    }
}

#[test]
fn no_output_of_a_run_contains_a_secret() -> Result<()> {
    let issuer = TokenIssuer::new()?;
    let spec = issuer
        .cluster_spec(2)
        .broker_setting("logging.level", "debug")
        .broker_setting(
            super::delegation_tokens::KEY_SETTING,
            delegation_tokens::KEY,
        )
        // Controllers take their log level only from the environment.
        .environment("RUST_LOG", "debug");
    scenario(&spec, async |cluster| {
        let mut run = Run::default();
        run.planted = run.secrets.password(PLANTED);
        // The password begins with ordinary words, so only its end is distinctive.
        let distinctive = &ADMIN_PASSWORD.as_bytes()[ADMIN_PASSWORD.len() - 12..];
        run.secrets.add("bootstrap.admin.password", distinctive);
        cluster.stop_all().await?;
        configure_keys(cluster, &mut run)?;
        programs::start_with_invalid_settings(cluster, &mut run).await?;
        cluster.restart_all().await?;

        clients::use_secrets(cluster, &issuer, &mut run).await?;
        delegation_tokens::use_token(cluster, &mut run).await?;
        scoped_tokens::use_tokens(cluster, &mut run).await?;
        programs::run_command_line(cluster, &issuer, &mut run).await?;
        damage_keystore(cluster).await?;
        views::read_everything(cluster, &mut run).await?;
        views::check_that_brokers_receive_credentials(cluster, &run).await?;
        Box::pin(bundle::search_bundle(cluster, &mut run)).await?;

        cluster.stop_all().await?;
        for name in cluster.names() {
            let is_broker = matches!(name, NodeName::Broker(_));
            let source = if is_broker {
                Source::BrokerLog
            } else {
                Source::ControllerLog
            };
            run.record(source, &name.to_string(), cluster.node(name)?.log());
            let audit_log = std::fs::read(cluster.path().join(format!("logs/{name}.audit")))?;
            run.record(Source::AuditLog, &name.to_string(), audit_log);
        }
        run.check()
    });
    Ok(())
}

/// Gives broker 1 its key in the configuration file, and the other nodes an encrypted key file.
fn configure_keys(cluster: &Cluster, run: &mut Run) -> Result<()> {
    for name in cluster.names() {
        let (node, file) = (cluster.node(name)?, cluster.keystore_file(name));
        node.set(
            "audit.log",
            cluster.path().join(format!("logs/{name}.audit")).display(),
        )?;
        let keystore = std::fs::read_to_string(&file)?;
        let der = run.add_key(&format!("the key of {name}"), &keystore)?;
        let (key, chain) =
            keystore.split_at(keystore.find("-----BEGIN CERT").context("no certificate")?);
        if name == NodeName::Broker(1) {
            node.unset("ssl.keystore.location")?;
            node.set("ssl.keystore.key", key.replace('\n', " "))?;
            node.set("ssl.keystore.certificate.chain", chain.replace('\n', " "))?;
            continue;
        }
        let password = run.secrets.password(&format!("ssl.key.password of {name}"));
        let parameters = Parameters::generate_pbkdf2_sha256_aes256cbc(
            1_000,
            b"salt of the test",
            rand::random(),
        );
        let parameters = parameters.map_err(anyhow::Error::msg)?;
        let encrypted = PrivateKeyInfoRef::try_from(der.as_slice())?
            .encrypt_with_params(parameters, &password)?;
        let (label, body) = (
            "ENCRYPTED PRIVATE KEY",
            STANDARD.encode(encrypted.as_bytes()),
        );
        std::fs::write(
            &file,
            format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n{chain}"),
        )?;
        node.set("ssl.key.password", password)?;
    }
    Ok(())
}

/// Replaces broker 2's keystore with broker 1's, whose key lacks its last line, and waits until the
/// broker reports that it cannot load the file.
async fn damage_keystore(cluster: &Cluster) -> Result<()> {
    let keystore = std::fs::read_to_string(cluster.keystore_file(NodeName::Broker(1)))?;
    let damaged = keystore.replace("-----END PRIVATE KEY-----", "");
    std::fs::write(cluster.keystore_file(NodeName::Broker(2)), damaged)?;
    until("a failed reload", TIMEOUT, async || {
        let problems = get(cluster, "/v1/brokers/problems").await?;
        Ok(problems.to_string().contains("broker-2.pem").then_some(()))
    })
    .await
}
