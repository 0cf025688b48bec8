//! Everything that a release listed about itself still exists: commands and flags, routes with their
//! parameters and fields, metrics with their labels, setting names, and Kafka API versions.
//!
//! `surface.txt` has one subject per line, followed by ` = ` and its items. To record a release,
//! run this test against its programs with `TRIMARAN_RECORD_SURFACE` set to the file to write.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::ApiVersionsRequest;
use serde_json::{Value, json};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, find_binary, scenario};
use trimaran_tests::until;

const RELEASED: &str = include_str!("surface.txt");
/// Some metrics appear only after the broker's first periodic measurement.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The items of each subject, such as the flags of a command.
type Surface = BTreeMap<String, BTreeSet<String>>;

#[test]
fn released_commands_routes_metrics_and_api_versions_still_exist() {
    scenario(&ClusterSpec::new(1, 1), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    create_topic_and_group(cluster).await?;
    let mut surface = Surface::new();
    for program in ["trimaran", "trimaran-broker", "trimaran-controller"] {
        add_command(&mut surface, program)?;
    }
    add_routes(&mut surface, cluster).await?;
    add_settings(&mut surface, cluster).await?;
    add_kafka_apis(&mut surface, cluster).await?;
    if let Some(file) = std::env::var_os("TRIMARAN_RECORD_SURFACE") {
        add_metrics(&mut surface, cluster).await?;
        return Ok(std::fs::write(file, render(&surface))?);
    }
    until("the released surface", TIMEOUT, async || {
        let mut surface = surface.clone();
        add_metrics(&mut surface, cluster).await?;
        let missing = missing_from(&surface)?;
        ensure!(missing.is_empty(), "missing:\n{}", missing.join("\n"));
        Ok(Some(()))
    })
    .await
}

fn render(surface: &Surface) -> String {
    let lines = surface.iter().map(|(subject, items)| {
        let items: String = items.iter().map(|item| format!(" {item}")).collect();
        format!("{subject} ={items}\n")
    });
    lines.collect()
}

fn missing_from(surface: &Surface) -> Result<Vec<String>> {
    ensure!(!RELEASED.is_empty(), "surface.txt is empty");
    let mut missing = Vec::new();
    for line in RELEASED.lines() {
        let (subject, items) = line.split_once(" =").context("a line without ` =`")?;
        match surface.get(subject) {
            None => missing.push(subject.to_owned()),
            Some(present) => missing.extend(
                items
                    .split_whitespace()
                    .filter(|item| !present.contains(*item))
                    .map(|item| format!("{item} of {subject}")),
            ),
        }
    }
    Ok(missing)
}

/// Topic and group metrics exist only once there are records and a committed offset.
async fn create_topic_and_group(cluster: &Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("orders", 1, 1, &[]).await?;
    let records = json!({ "records": [{ "value": "dg==" }] });
    let _: Value = rest.post("/topics/orders", &records).await?.success()?;
    let url = format!(
        "http://{}/v3/clusters/{}/consumer-groups/readers/offsets",
        rest.any_broker(),
        admin.cluster_id().await?
    );
    let offset = json!({ "topic_name": "orders", "partition_id": 0, "next_offset": 0 });
    let request = cluster.http().put(url).json(&json!({ "data": [offset] }));
    request.send().await?.error_for_status()?;
    Ok(())
}

/// Adds the flags and flag values in a command's `--help`, then its subcommands.
fn add_command(surface: &mut Surface, command: &str) -> Result<()> {
    let mut words = command.split(' ');
    let program = find_binary(words.next().unwrap_or_default())?;
    let output = Command::new(program).args(words).arg("--help").output()?;
    ensure!(output.status.success(), "`{command} --help` failed");
    let help = String::from_utf8(output.stdout)?;
    let (mut items, mut section, mut flag) = (BTreeSet::new(), "", "");
    for line in help.lines() {
        let text = line.trim_start();
        let indent = line.len() - text.len();
        let first_word = text.split([' ', ',']).next().unwrap_or_default();
        if indent == 0 && !text.is_empty() {
            section = text;
        } else if section.starts_with("Commands") {
            if indent == 2 && first_word != "help" {
                add_command(surface, &format!("{command} {first_word}"))?;
            }
        } else if let Some((value, _)) = text.strip_prefix("- ").and_then(|it| it.split_once(':')) {
            items.insert(format!("{flag}={value}"));
        } else if indent <= 6 && text.starts_with('-') {
            let words = text.split([' ', ',']).filter(|word| !word.is_empty());
            for name in words.take_while(|word| word.starts_with('-')) {
                flag = name;
                items.insert(name.to_owned());
            }
        }
    }
    surface.insert(format!("command {command}"), items);
    Ok(())
}

async fn add_routes(surface: &mut Surface, cluster: &Cluster) -> Result<()> {
    let (rest, _) = cluster.clients()?;
    let url = format!("http://{}/openapi.json", rest.any_broker());
    let document: Value = cluster.http().get(url).send().await?.json().await?;
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(methods).filter(|(_, it)| it.is_object()) {
            let mut items = BTreeSet::new();
            for parameter in operation["parameters"].as_array().into_iter().flatten() {
                let parameter = resolve(&document, parameter);
                let [location, name] = ["in", "name"].map(|key| parameter[key].as_str());
                items.insert(format!(
                    "{}:{}",
                    location.context("in")?,
                    name.context("name")?
                ));
            }
            let successes =
                entries(&operation["responses"]).filter(|(status, _)| status.starts_with('2'));
            let bodies = successes.map(|(status, body)| (status.as_str(), body));
            for (part, body) in bodies.chain([("request", &operation["requestBody"])]) {
                for (media_type, content) in entries(&resolve(&document, body)["content"]) {
                    items.insert(format!("{part}:{}", media_type.replace(' ', "")));
                    add_fields(&mut items, &document, &content["schema"], part);
                }
            }
            surface.insert(format!("route {} {path}", method.to_uppercase()), items);
        }
    }
    Ok(())
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    let reference = value["$ref"].as_str();
    let target = reference.and_then(|pointer| document.pointer(pointer.trim_start_matches('#')));
    target.unwrap_or(value)
}

/// Adds the path of every field in a JSON schema. The names of schemas are not part of the contract.
fn add_fields(items: &mut BTreeSet<String>, document: &Value, schema: &Value, path: &str) {
    const DEPTH_MAX: usize = 6;
    let schema = resolve(document, schema);
    if !schema.is_object() || path.matches('.').count() > DEPTH_MAX {
        return;
    }
    for (name, field) in entries(&schema["properties"]) {
        let path = format!("{path}.{name}");
        add_fields(items, document, field, &path);
        items.insert(path);
    }
    add_fields(items, document, &schema["items"], path);
    for keyword in ["oneOf", "anyOf", "allOf"] {
        for variant in schema[keyword].as_array().into_iter().flatten() {
            add_fields(items, document, variant, path);
        }
    }
}

async fn add_settings(surface: &mut Surface, cluster: &Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let cluster_id = admin.cluster_id().await?;
    for resource in ["brokers/1", "topics/orders"] {
        let path = format!("/v3/clusters/{cluster_id}/{resource}/configs");
        let response: Value = rest.get(&path).await?.success()?;
        let settings = response["data"].as_array().into_iter().flatten();
        let names = settings.filter_map(|setting| setting["name"].as_str());
        surface.insert(
            format!("settings {resource}"),
            names.map(str::to_owned).collect(),
        );
    }
    Ok(())
}

async fn add_kafka_apis(surface: &mut Surface, cluster: &Cluster) -> Result<()> {
    let mut connection = KafkaConnection::open_any(&cluster.bootstrap_servers()).await?;
    let response = connection.call(0, &ApiVersionsRequest::default()).await?;
    for api in response.api_keys {
        let versions = (api.min_version..=api.max_version).map(|version| format!("v{version}"));
        surface.insert(format!("kafka key {}", api.api_key), versions.collect());
    }
    Ok(())
}

async fn add_metrics(surface: &mut Surface, cluster: &Cluster) -> Result<()> {
    for node in [NodeName::Broker(1), NodeName::Controller(1)] {
        let url = format!("http://{}/metrics", cluster.node(node)?.address());
        let page = cluster.http().get(url).send().await?.text().await?;
        for line in page.lines() {
            // A family without samples has only its `# TYPE` line.
            let (name, items) = match line
                .strip_prefix("# TYPE ")
                .and_then(|it| it.split_once(' '))
            {
                Some((name, kind)) => (name, vec![format!("type:{kind}")]),
                None if line.starts_with('#') => continue,
                None => {
                    let (name, labels) = line
                        .split_once(['{', ' '])
                        .context("a sample without a value")?;
                    let pairs = labels
                        .split("\",")
                        .filter_map(|pair| pair.split_once("=\""));
                    (name, pairs.map(|(label, _)| label.to_owned()).collect())
                }
            };
            let subject = format!("metric {} {name}", node.program());
            surface.entry(subject).or_default().extend(items);
        }
    }
    Ok(())
}
