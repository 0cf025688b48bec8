//! Reads everything that brokers and controllers show to their most privileged clients.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use trimaran_api::support::ReportKind;
use trimaran_api::{headers, paths};
use trimaran_security::users::ScramMechanism;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster, NodeName};

use super::Run;
use super::clients::{SCRAM_USER, call};
use crate::access::inter_node::readable_paths;
use crate::access::message::{message, text};
use crate::access::routes::{cluster_id, get, served_routes};

const MEDIA_TYPES: [&str; 2] = ["application/json", headers::MSGPACK];

/// The GET routes that only controllers serve, apart from a broker's session.
const CONTROLLER_PATHS: [&str; 2] = [paths::BOOTSTRAP, "/raft/presence"];

pub(super) async fn read_everything(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let id = cluster_id(cluster).await?;
    let client_paths = client_paths(cluster, &id, &run.planted).await?;
    let operator = cluster.http_as(&cluster.certificate_login(ADMIN)?)?;
    let node = cluster.issue_node_keystore(NodeName::Broker(2), 1)?;
    let node = cluster.http_as(&Login::Certificate(node))?;
    let mut targets = Vec::new();
    for name in cluster.names() {
        let address = cluster.node(name)?.address();
        targets.extend(
            client_paths
                .iter()
                .map(|path| (&operator, cluster.url(address, path))),
        );
        if name == NodeName::Controller(1) {
            targets.extend(CONTROLLER_PATHS.map(|path| (&operator, cluster.url(address, path))));
            continue;
        }
        let address = cluster.node(name)?.inter_node_address();
        let node_paths = readable_paths().map(|path| paths::fill(path, &[&id, &0]));
        targets.extend(node_paths.map(|path| (&node, cluster.url(address, &path))));
    }
    for (http, url) in targets {
        // `/v1/metadata/id` belongs to the schema registry, which controllers do not serve.
        let is_metadata = url.contains("/v1/metadata/") && !url.ends_with("/v1/metadata/id");
        let status = run
            .send(http.get(&url).header(headers::CLUSTER_ID, &id))
            .await?;
        run.expect(status == 200 || !is_metadata, format!("{url}: {status}"));
        for media_type in MEDIA_TYPES.iter().filter(|_| url.contains("/v1/")) {
            let request = http.get(&url).header("accept", *media_type);
            let request = request
                .header(headers::CLUSTER_ID, &id)
                .header(headers::WITH_CREDENTIALS, "1");
            run.send(request.header(headers::FORWARDED, "1")).await?;
        }
    }
    // A controller logs the path of a denied request, which puts the planted value into its log.
    let controller = cluster.node(NodeName::Controller(1))?.address();
    let url = cluster.url(controller, &paths::fill(paths::TOPIC, &[&run.planted]));
    ensure!(run.send(cluster.http().get(url)).await? == 401);
    describe_over_kafka(cluster, run).await
}

/// Returns each GET route of the client listener with the parameters that could select a secret.
/// Controllers serve their views under the same paths.
async fn client_paths(cluster: &Cluster, cluster_id: &str, planted: &str) -> Result<Vec<String>> {
    let log = get(cluster, paths::METADATA_LOG).await?;
    let last_index = log["entries"]
        .as_array()
        .and_then(|entries| entries.last())
        .map(|entry| &entry["index"]);
    let mut filled = vec![
        format!(
            "{}?at={}",
            paths::METADATA_SNAPSHOT,
            last_index.unwrap_or(&log)
        ),
        "/topics/__consumer_offsets/partitions/0/records?offset=0".to_owned(),
    ];
    let files = ReportKind::ALL.map(ReportKind::file_name);
    filled.extend(files.map(|file| format!("{}?file={file}", paths::SUPPORT_REPORT)));
    let user = format!("users/{SCRAM_USER}/SCRAM-SHA-256");
    let parameters: [(&str, &[&str]); 8] = [
        ("{cluster}", &[cluster_id]),
        ("{topic}", &[planted]),
        ("{group}", &[planted]),
        ("{partition}", &["0"]),
        ("{broker}", &["1", "2"]),
        ("{user}", &[SCRAM_USER]),
        ("{path}", &["users", &user]),
        (
            "{name}",
            &[
                "ssl.key.password",
                "ssl.keystore.key",
                "bootstrap.admin.password",
            ],
        ),
    ];
    let routes = served_routes(cluster).await?.into_iter();
    filled.extend(
        routes
            .filter(|route| route.method == "GET")
            .map(|route| route.path),
    );
    for (name, values) in parameters {
        let expand = |path: &String| {
            values
                .iter()
                .map(|value| path.replace(name, value))
                .collect::<Vec<_>>()
        };
        filled = filled.iter().flat_map(expand).collect();
        filled.dedup();
    }
    Ok(filled)
}

async fn describe_over_kafka(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let topic = run.planted.clone();
    for broker in [1, 2] {
        let admin = &mut cluster
            .kafka_as(broker, &Login::password(ADMIN, ADMIN_PASSWORD))
            .await?;
        for (resource_type, name) in [
            (4, ""),
            (4, broker.to_string().as_str()),
            (2, topic.as_str()),
        ] {
            let request = message!(DescribeConfigsRequest {
                include_synonyms: true, include_documentation: true,
                resources: [{ resource_type: resource_type, resource_name: text(name), configuration_keys: None }]
            });
            let response = call(run, admin, 4, &request).await?;
            let mut settings = response.results.iter().flat_map(|result| &result.configs);
            let has_secret =
                settings.any(|setting| setting.name.as_str() == "bootstrap.admin.password");
            run.expect(
                has_secret == (name == broker.to_string()),
                format!("settings of {name:?}"),
            );
        }
        call(
            run,
            admin,
            0,
            &message!(DescribeUserScramCredentialsRequest { users: None }),
        )
        .await?;
    }
    Ok(())
}

/// Checks that the search finds the stored credentials in the responses that must contain them.
pub(super) async fn check_that_brokers_receive_credentials(
    cluster: &Cluster,
    run: &Run,
) -> Result<()> {
    let node = cluster.issue_node_keystore(NodeName::Broker(2), 1)?;
    let http = cluster.http_as(&Login::Certificate(node))?;
    let (address, search) = (
        cluster.node(NodeName::Controller(1))?.address(),
        run.secrets.searcher(),
    );
    for path in [paths::METADATA_LOG, paths::METADATA_SNAPSHOT] {
        for media_type in MEDIA_TYPES {
            let request = http
                .get(cluster.url(address, path))
                .header("accept", media_type);
            let response = request
                .header(headers::WITH_CREDENTIALS, "1")
                .send()
                .await?;
            let mut found = search(&response.bytes().await?);
            found.remove(super::PLANTED);
            let stored = ScramMechanism::ALL.iter().flat_map(|mechanism| {
                ["salt", "stored key", "server key"]
                    .map(|part| format!("{} {part}", mechanism.name()))
            });
            ensure!(
                found == stored.collect::<BTreeSet<_>>(),
                "{path} as {media_type} contains {found:?}"
            );
        }
    }
    Ok(())
}
