//! The certificates, the administrator and the settings of a secured test cluster.
//!
//! Every cluster has a certificate authority, so that a test can secure a running one.

use std::path::PathBuf;

use anyhow::Result;
use serde_json::json;
use trimaran_certificates::{Authority, valid_for_days};
use trimaran_security::acl::{Operation, Resource};

use super::{Cluster, NodeName};
use crate::client::{KafkaConnection, Login};

/// The first administrator of a secured cluster. A certificate with this name is a super user too.
pub const ADMIN: &str = "admin";
/// The password of [`ADMIN`].
pub const ADMIN_PASSWORD: &str = "first-administrator-7Qx2";

/// Gives the certificate with the subject `CN=alice` the principal `User:alice`.
const MAPPING_RULES: &str = "RULE:^CN=([^,]+)$/$1/,DEFAULT";

impl Cluster {
    /// Returns the cluster's certificate authority.
    pub const fn authority(&self) -> &Authority {
        &self.authority
    }

    /// Returns the path of the authority's certificate.
    pub fn ca_file(&self) -> PathBuf {
        self.path().join("config/ca.pem")
    }

    /// Returns the path of a node's key and certificate.
    pub fn keystore_file(&self, name: NodeName) -> PathBuf {
        self.path().join(format!("config/{name}.pem"))
    }

    /// Issues a certificate for a node on loopback, and returns it with its key in PEM.
    pub fn issue_node_keystore(&self, name: NodeName, days: u32) -> Result<String> {
        let node = name.to_string().parse().map_err(anyhow::Error::msg)?;
        let hosts = ["localhost", "127.0.0.1"].map(str::to_owned);
        let issued = self
            .authority
            .issue_node(&[node], &hosts, valid_for_days(days))?;
        Ok(issued.keystore_pem())
    }

    /// Issues a client certificate whose principal is `User:<name>`.
    pub fn certificate_login(&self, name: &str) -> Result<Login> {
        let issued = self.authority.issue_client(name, valid_for_days(30))?;
        Ok(Login::Certificate(issued.keystore_pem()))
    }

    /// Gives a node a certificate and the settings of a secured cluster, from its next start: SASL_SSL
    /// and HTTPS on its usual ports, optional client certificates over HTTPS, and enforced ACLs.
    pub fn secure_node(&mut self, name: NodeName) -> Result<()> {
        let (ca_file, keystore_file) = (self.ca_file(), self.keystore_file(name));
        std::fs::write(&ca_file, self.authority.certificate_pem())?;
        std::fs::write(&keystore_file, self.issue_node_keystore(name, 365)?)?;
        let node = self.node_mut(name)?;
        node.set("ssl.keystore.location", keystore_file.display())?;
        node.set("ssl.truststore.location", ca_file.display())?;
        node.set("ssl.principal.mapping.rules", MAPPING_RULES)?;
        if matches!(name, NodeName::Controller(_)) {
            return node.set("super.users", format!("User:{ADMIN}"));
        }
        node.set("listeners.client", format!("https://{}", node.address()))?;
        node.set(
            "listeners.kafka",
            format!("SASL_SSL://{}", node.kafka_address()),
        )?;
        node.set("listener.name.https.ssl.client.auth", "requested")?;
        node.set("bootstrap.admin.user", ADMIN)?;
        node.set("bootstrap.admin.password", ADMIN_PASSWORD)
    }

    /// Makes the harness's own clients and commands use HTTPS as the administrator. Every node must
    /// accept TLS by then.
    pub fn use_tls(&mut self) -> Result<()> {
        self.http = self.http_as(&Login::password(ADMIN, ADMIN_PASSWORD))?;
        self.is_secure = true;
        Ok(())
    }

    /// Returns the URL of `path` on the HTTP listener at `address`.
    pub fn url(&self, address: &str, path: &str) -> String {
        let scheme = if self.is_secure { "https" } else { "http" };
        format!("{scheme}://{address}{path}")
    }

    /// Returns an HTTP client with its own connections that trusts the cluster's authority.
    pub fn http_as(&self, login: &Login) -> Result<reqwest::Client> {
        login.http_client(self.authority.certificate_pem())
    }

    /// Connects to a broker's Kafka listener with TLS, and logs in.
    pub async fn kafka_as(&self, broker: u32, login: &Login) -> Result<KafkaConnection> {
        let address = self.node(NodeName::Broker(broker))?.kafka_address();
        let ca_pem = self.authority.certificate_pem();
        let mut connection = KafkaConnection::open_tls(address, ca_pem, login).await?;
        connection.log_in(login).await?;
        Ok(connection)
    }

    /// Creates a user or changes the password, and waits until every running broker accepts it.
    pub async fn create_user(&self, user: &str, password: &str) -> Result<Login> {
        let (rest, _) = self.clients()?;
        let url = self.url(rest.any_broker(), &format!("/v1/users/{user}"));
        let request = self.http.put(url).json(&json!({ "password": password }));
        request.send().await?.error_for_status()?;
        let login = Login::password(user, password);
        self.wait_at_each_broker(&self.http_as(&login)?, "/v1/whoami", "principal")
            .await?;
        Ok(login)
    }

    /// Allows `user` an operation, and waits until every running broker has the ACL.
    pub async fn allow(
        &self,
        user: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<()> {
        let (rest, _) = self.clients()?;
        let clusters = self.http.get(self.url(rest.any_broker(), "/v3/clusters"));
        let clusters: serde_json::Value = clusters.send().await?.json().await?;
        let id = clusters["data"][0]["cluster_id"]
            .as_str()
            .unwrap_or_default();
        let Resource {
            resource_type,
            name,
        } = resource;
        let acl = json!({
            "resource_type": resource_type, "resource_name": name, "pattern_type": "LITERAL",
            "principal": format!("User:{user}"), "host": "*", "operation": operation, "permission": "ALLOW",
        });
        let path = format!("/v3/clusters/{id}/acls");
        let request = self
            .http
            .post(self.url(rest.any_broker(), &path))
            .json(&acl);
        request.send().await?.error_for_status()?;
        let filter = format!(
            "principal=User:{user}&operation={operation}&resource_type={resource_type}&resource_name={name}"
        );
        self.wait_at_each_broker(&self.http, &format!("{path}?{filter}"), "ALLOW")
            .await
    }

    /// Waits until a `GET` of `path` succeeds at every running broker, with `text` in the response.
    async fn wait_at_each_broker(
        &self,
        http: &reqwest::Client,
        path: &str,
        text: &str,
    ) -> Result<()> {
        let brokers = self
            .nodes
            .values()
            .filter(|node| matches!(node.name(), NodeName::Broker(_)));
        for broker in brokers.filter(|node| node.process_id().is_some()) {
            let url = self.url(broker.address(), path);
            crate::until(&url, std::time::Duration::from_secs(30), async || {
                let body = http
                    .get(&url)
                    .send()
                    .await?
                    .error_for_status()?
                    .text()
                    .await?;
                Ok(body.contains(text).then_some(()))
            })
            .await?;
        }
        Ok(())
    }
}
