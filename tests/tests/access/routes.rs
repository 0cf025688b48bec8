//! The HTTP routes of a running broker, and plain requests to them.

use anyhow::{Context as _, Result, ensure};
use reqwest::{Method, RequestBuilder};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, NodeName};

/// A method and a path of the client listener.
#[derive(Debug)]
pub(crate) struct Route {
    pub method: Method,
    /// The path, with parameters such as `{topic}`.
    pub path: String,
    /// The prefixes under which the path is served, starting with the empty one.
    pub prefixes: Vec<String>,
}

/// Returns the routes in a broker's OpenAPI document. The broker's unit test
/// `every_route_has_a_description_and_every_description_a_route` ties that document to the router.
pub(crate) async fn served_routes(cluster: &Cluster) -> Result<Vec<Route>> {
    let document = get(cluster, "/openapi.json").await?;
    let mut routes = Vec::new();
    for (path, item) in document["paths"].as_object().context("no paths")? {
        let servers = item.get("servers").unwrap_or(&document["servers"]);
        let urls = servers.as_array().context("no servers")?.iter();
        let prefixes: Vec<String> = urls
            .filter_map(|server| Some(server["url"].as_str()?.trim_end_matches('/').to_owned()))
            .collect();
        let keys = item.as_object().context("no operations")?.keys();
        for method in keys.filter(|key| *key != "servers") {
            routes.push(Route {
                method: method.to_uppercase().parse()?,
                path: path.clone(),
                prefixes: prefixes.clone(),
            });
        }
    }
    Ok(routes)
}

/// Returns the URL of `path` on a broker's client listener.
pub(crate) fn url(cluster: &Cluster, broker: u32, path: &str) -> Result<String> {
    Ok(cluster.url(cluster.node(NodeName::Broker(broker))?.address(), path))
}

/// Sends a request that must succeed, and returns its JSON body, or null if it has none.
pub(crate) async fn send(request: RequestBuilder) -> Result<Value> {
    let response = request.send().await?;
    let (url, status) = (response.url().clone(), response.status());
    let body = response.text().await?;
    ensure!(status.is_success(), "{url}: {status} {body}");
    Ok(serde_json::from_str(&body).unwrap_or_default())
}

/// Reads `path` from broker 1 as the administrator.
pub(crate) async fn get(cluster: &Cluster, path: &str) -> Result<Value> {
    send(cluster.http().get(url(cluster, 1, path)?)).await
}

/// Returns the id of the cluster.
pub(crate) async fn cluster_id(cluster: &Cluster) -> Result<String> {
    let clusters = get(cluster, "/v3/clusters").await?;
    let id = clusters["data"][0]["cluster_id"].as_str();
    Ok(id.context("no cluster id")?.to_owned())
}
