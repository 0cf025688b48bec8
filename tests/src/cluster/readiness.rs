//! Queries a node's readiness and a broker's out-of-service replicas.

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use trimaran_api::paths;

use super::{Cluster, NodeName};

/// Checks that the node at `address`, which may begin with a scheme, is ready. The error contains the
/// reasons if it is not.
pub async fn is_ready(http: &reqwest::Client, address: &str) -> Result<()> {
    let scheme = if address.contains("://") {
        ""
    } else {
        "http://"
    };
    let url = format!("{scheme}{address}{}", paths::READYZ);
    let request = http.get(url).timeout(std::time::Duration::from_secs(2));
    let response = request.send().await.context("cannot reach it")?;
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let reasons = response.text().await.unwrap_or_default();
    bail!("{status}: {reasons}")
}

impl Cluster {
    /// Returns the replicas that `broker` reports as out of service.
    pub async fn out_of_service(&self, broker: NodeName) -> Result<Vec<String>> {
        let url = self.url(self.node(broker)?.address(), paths::READYZ);
        let text = self.http().get(url).send().await?.text().await?;
        let page: Value = serde_json::from_str(&text)?;
        let names = page
            .get("replicas_out_of_service")
            .context("the response has no replicas_out_of_service field")?;
        Ok(serde_json::from_value(names.clone())?)
    }
}
