//! Assigns addresses and paths to nodes and writes their configuration files.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use super::links::Links;
use super::{ClusterSpec, NodeName, free_port};

/// The addresses and paths of one node.
#[derive(Debug, Clone)]
pub(super) struct NodeLayout {
    /// The client listener of a broker, or the only listener of a controller.
    pub(super) address: String,
    /// The inter-node listener. For a controller it equals `address`.
    pub(super) inter_node_address: String,
    /// The address that other nodes use: the inter-node listener or its relay.
    pub(super) advertised_address: String,
    /// A broker's listener for Kafka's protocol; empty for a controller.
    pub(super) kafka_address: String,
    /// The TOML configuration file.
    pub(super) config: PathBuf,
    /// The data directory.
    pub(super) data: PathBuf,
    /// The file that captures stdout and stderr.
    pub(super) log: PathBuf,
}

/// Allocates ports for every node of `spec` and writes the configuration files under `root`. If
/// `links` is set, traffic between nodes goes through its relays.
pub(super) fn lay_out(
    spec: &ClusterSpec,
    root: &Path,
    links: Option<&Links>,
) -> Result<BTreeMap<NodeName, NodeLayout>> {
    for dir in ["config", "data", "logs"] {
        std::fs::create_dir_all(root.join(dir)).context("cannot create the cluster directory")?;
    }
    let controllers = (1..=spec.controllers).map(NodeName::Controller);
    let brokers = (1..=spec.brokers).map(NodeName::Broker);
    let mut layouts = BTreeMap::new();
    for name in controllers.chain(brokers) {
        let mut layout = layout(name, root)?;
        if let Some(links) = links {
            layout.advertised_address = links.relay_to(name, layout.inter_node_address.clone())?;
        }
        layouts.insert(name, layout);
    }
    let voters = voters(&layouts);
    for (name, layout) in &layouts {
        let settings = match name {
            NodeName::Controller(_) => controller_settings(*name, layout, &voters, spec),
            NodeName::Broker(_) => broker_settings(*name, layout, &layouts, spec),
        };
        std::fs::write(&layout.config, toml(&settings))
            .with_context(|| format!("cannot write {}", layout.config.display()))?;
    }
    Ok(layouts)
}

fn layout(name: NodeName, root: &Path) -> Result<NodeLayout> {
    let address = format!("127.0.0.1:{}", free_port()?);
    let inter_node_address = match name {
        NodeName::Controller(_) => address.clone(),
        NodeName::Broker(_) => format!("127.0.0.1:{}", free_port()?),
    };
    let kafka_address = match name {
        NodeName::Controller(_) => String::new(),
        NodeName::Broker(_) => format!("127.0.0.1:{}", free_port()?),
    };
    Ok(NodeLayout {
        address,
        kafka_address,
        advertised_address: inter_node_address.clone(),
        inter_node_address,
        config: root.join("config").join(format!("{name}.toml")),
        data: root.join("data").join(name.to_string()),
        log: root.join("logs").join(format!("{name}.log")),
    })
}

fn controller_addresses(layouts: &BTreeMap<NodeName, NodeLayout>) -> Vec<(u32, String)> {
    let controllers = layouts
        .iter()
        .filter(|(name, _)| matches!(name, NodeName::Controller(_)));
    controllers
        .map(|(name, layout)| (name.id(), layout.advertised_address.clone()))
        .collect()
}

fn voters(layouts: &BTreeMap<NodeName, NodeLayout>) -> String {
    let voters = controller_addresses(layouts).into_iter();
    voters
        .map(|(id, address)| format!("{id}@{address}"))
        .collect::<Vec<_>>()
        .join(",")
}

fn controller_settings(
    name: NodeName,
    layout: &NodeLayout,
    voters: &str,
    spec: &ClusterSpec,
) -> Vec<(String, String)> {
    let mut settings = vec![
        ("node.id".to_owned(), name.id().to_string()),
        ("controller.quorum.voters".to_owned(), voters.to_owned()),
        (
            "metadata.log.dir".to_owned(),
            layout.data.display().to_string(),
        ),
    ];
    if layout.advertised_address != layout.address {
        settings.push(("listeners".to_owned(), layout.address.clone()));
    }
    settings.extend(spec.controller_settings.iter().cloned());
    settings
}

fn broker_settings(
    name: NodeName,
    layout: &NodeLayout,
    layouts: &BTreeMap<NodeName, NodeLayout>,
    spec: &ClusterSpec,
) -> Vec<(String, String)> {
    let controllers: Vec<String> = controller_addresses(layouts)
        .into_iter()
        .map(|(_, address)| address)
        .collect();
    let mut settings = vec![
        ("node.id".to_owned(), name.id().to_string()),
        ("log.dirs".to_owned(), layout.data.display().to_string()),
        // The result of a test must not depend on how full the machine's disk is.
        ("log.dir.min.free.percent".to_owned(), "0".to_owned()),
        ("listeners.client".to_owned(), layout.address.clone()),
        (
            "listeners.inter_node".to_owned(),
            layout.inter_node_address.clone(),
        ),
        ("listeners.kafka".to_owned(), layout.kafka_address.clone()),
        (
            "controller.quorum.bootstrap.servers".to_owned(),
            controllers.join(","),
        ),
    ];
    if layout.advertised_address != layout.inter_node_address {
        let key = "advertised.listeners.inter_node".to_owned();
        settings.push((key, layout.advertised_address.clone()));
    }
    settings.extend(spec.broker_settings.iter().cloned());
    settings
}

/// Renders `settings` as TOML with string values, which every setting accepts. If a key is
/// repeated, the last value wins.
pub(super) fn toml(settings: &[(String, String)]) -> String {
    let last: BTreeMap<&str, &str> = settings
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()))
        .collect();
    let mut text = String::new();
    for (key, value) in last {
        let value = value.replace('\\', "\\\\").replace('"', "\\\"");
        // Writing to a string cannot fail.
        let _ = writeln!(text, "{key} = \"{value}\"");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_a_config_per_node_and_last_duplicate_setting_wins() {
        let root = tempfile::tempdir().unwrap();
        let spec = ClusterSpec::new(3, 1)
            .broker_setting("a.b", 1)
            .broker_setting("a.b", "two \"2\"");
        let layouts = lay_out(&spec, root.path(), None).unwrap();
        assert_eq!(layouts.len(), 4);
        let file = std::fs::read_to_string(&layouts[&NodeName::Broker(1)].config).unwrap();
        assert!(file.contains("a.b = \"two \\\"2\\\"\""), "{file}");
        assert!(file.contains("controller.quorum.bootstrap.servers = \"127.0.0.1:"));
        let file = std::fs::read_to_string(&layouts[&NodeName::Controller(2)].config).unwrap();
        assert!(file.contains("node.id = \"2\""), "{file}");
        assert_eq!(file.matches('@').count(), 3);
    }
}
