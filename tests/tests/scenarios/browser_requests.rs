//! Every HTTP listener rejects cross-origin writes and foreign host names from browsers, and still serves other
//! programs, its own pages, and the origins and names that its settings allow.

use anyhow::{Result, ensure};
use reqwest::{Client, Method, Response};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

const BROWSER: (&str, &str) = (
    "user-agent",
    "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101",
);
const FOREIGN_ORIGIN: (&str, &str) = ("origin", "https://elsewhere.example");
const ALLOWED_ORIGIN: (&str, &str) = ("origin", "https://app.example");
const FOREIGN_HOST: (&str, &str) = ("host", "rebound.example:8082");
const RECORDS: &str = r#"{"records":[{"value":"MQ=="}]}"#;

#[test]
fn foreign_web_pages_cannot_use_any_listener() {
    scenario(&ClusterSpec::new(1, 1), reject_foreign_pages);
}

#[test]
fn allowed_origins_and_host_names_are_served() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("http.allowed.origins", ALLOWED_ORIGIN.1)
        .broker_setting("http.allowed.hosts", "a.example,kafka.example")
        .controller_setting("http.allowed.hosts", "kafka.example");
    scenario(&spec, serve_allowed_pages);
}

/// One HTTP listener of the test cluster.
struct Listener {
    http: Client,
    address: String,
}

impl Listener {
    /// The broker's client and inter-node listeners, and the controller's listener.
    fn all(cluster: &Cluster) -> Result<[Self; 3]> {
        let broker = cluster.node(NodeName::Broker(1))?;
        let controller = cluster.node(NodeName::Controller(1))?;
        let addresses = [
            broker.address(),
            broker.inter_node_address(),
            controller.address(),
        ];
        Ok(addresses.map(|address| Self {
            http: cluster.http().clone(),
            address: address.to_owned(),
        }))
    }

    /// Sends `line`, a method and a path, and checks the status. A `POST` carries a record and no content type.
    async fn expect(&self, line: &str, headers: &[(&str, &str)], status: u16) -> Result<Response> {
        let (method, path) = line.split_once(' ').unwrap_or_default();
        let url = format!("http://{}{path}", self.address);
        let mut request = self.http.request(method.parse()?, &url);
        if method == Method::POST {
            request = request.body(RECORDS);
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.send().await?;
        ensure!(
            response.status() == status,
            "{method} {url} {headers:?}: {response:?}"
        );
        Ok(response)
    }
}

async fn reject_foreign_pages(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("t", 1, 1, &[]).await?;
    let [client, inter_node, controller] = Listener::all(cluster)?;
    let v3 = format!(
        "POST /v3/clusters/{}/topics/t/records",
        admin.cluster_id().await?
    );
    for (listener, line) in [
        (&client, "POST /topics/t"),
        (&client, "POST /topics/t/partitions/0"),
        (&client, &v3),
        (&client, "GET /consumers/g/instances/a/records"),
        (&inter_node, "POST /v1/coordinator/consumers/g"),
        (&controller, "POST /v1/topics"),
        (&controller, "GET /v1/brokers/1/session?broker_epoch=1"),
    ] {
        let rejected = listener.expect(line, &[FOREIGN_ORIGIN], 403).await?;
        let error: Value = rejected.json().await?;
        ensure!(error["error_code"] == 40301, "{error}");
    }
    let node_fetch = [
        FOREIGN_HOST,
        ("user-agent", "node"),
        ("sec-fetch-mode", "cors"),
    ];
    for listener in [&client, &inter_node, &controller] {
        listener
            .expect("GET /metrics", &[BROWSER, FOREIGN_HOST], 403)
            .await?;
        listener.expect("GET /metrics", &[BROWSER], 200).await?;
        listener.expect("GET /metrics", &node_fetch, 200).await?;
    }
    let rebound = [FOREIGN_HOST, ("origin", "http://rebound.example:8082")];
    client.expect("POST /topics/t", &rebound, 403).await?;

    // The documentation page opens from a link on another site, and its forms can write.
    let link = [BROWSER, ("sec-fetch-site", "cross-site")];
    client.expect("GET /docs", &link, 200).await?;
    let own_origin = format!("http://{}", client.address);
    let form = [
        BROWSER,
        ("origin", &own_origin),
        ("sec-fetch-site", "same-origin"),
    ];
    client.expect("POST /topics/t", &form, 200).await?;
    client.expect("POST /topics/t", &node_fetch, 200).await?;
    let offsets: Value = rest
        .get("/topics/t/partitions/0/offsets")
        .await?
        .success()?;
    ensure!(
        offsets["end_offset"] == 2,
        "only two writes were accepted: {offsets}"
    );
    Ok(())
}

async fn serve_allowed_pages(cluster: &mut Cluster) -> Result<()> {
    cluster.clients()?.1.create_topic("t", 1, 1, &[]).await?;
    let [client, inter_node, controller] = Listener::all(cluster)?;
    let preflight = [ALLOWED_ORIGIN, ("access-control-request-method", "POST")];
    for (line, headers, status) in [
        ("OPTIONS /topics/t", &preflight[..], 204),
        ("POST /topics/t", &[ALLOWED_ORIGIN], 200),
        ("GET /topics/missing", &[ALLOWED_ORIGIN], 404),
    ] {
        let response = client.expect(line, headers, status).await?;
        let allowed = response.headers().get("access-control-allow-origin");
        ensure!(
            allowed.is_some_and(|it| it == ALLOWED_ORIGIN.1),
            "{line}: {response:?}"
        );
    }
    client
        .expect("POST /topics/t", &[FOREIGN_ORIGIN], 403)
        .await?;
    inter_node
        .expect("OPTIONS /v1/coordinator/consumers/g", &preflight, 403)
        .await?;
    for listener in [&client, &inter_node, &controller] {
        listener
            .expect("GET /metrics", &[BROWSER, ("host", "kafka.example")], 200)
            .await?;
        listener
            .expect("GET /metrics", &[BROWSER, FOREIGN_HOST], 403)
            .await?;
    }
    Ok(())
}
