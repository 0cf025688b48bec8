//! Generates a node's configuration file, which contains only the settings that differ from the
//! defaults.

use super::layout::Layout;
use super::node_name::{NodeName, NodeRole};

/// Returns the TOML configuration of `node`.
pub(super) fn render_toml(layout: &Layout, node: NodeName) -> String {
    let controllers: Vec<NodeName> = layout
        .nodes()
        .into_iter()
        .filter(|node| node.role == NodeRole::Controller)
        .collect();
    let data = quoted(&layout.data_path(node).to_string_lossy());
    let head = "# Written by `trimaran dev` at each start: changes made here are lost.\n";
    match node.role {
        NodeRole::Controller => {
            let voters = controllers
                .iter()
                .map(|voter| quoted(&format!("{}@{}", voter.id, layout.address(*voter))));
            format!(
                "{head}node.id = {}\nmetadata.log.dir = {data}\ncontroller.quorum.voters = [{}]\n",
                node.id,
                joined(voters),
            )
        }
        NodeRole::Broker => {
            let servers = controllers
                .iter()
                .map(|server| quoted(&layout.address(*server)));
            format!(
                "{head}node.id = {}\nlog.dirs = {data}\n\
                 controller.quorum.bootstrap.servers = [{}]\n\
                 listeners.client = {}\nlisteners.inter_node = {}\nlisteners.kafka = {}\n",
                node.id,
                joined(servers),
                quoted(&on_localhost(&layout.address(node))),
                quoted(&layout.inter_node_address(node.id)),
                quoted(&on_localhost(&layout.kafka_address(node.id))),
            )
        }
    }
}

/// Uses `localhost`, because clients connect by that name over either IPv4 or IPv6.
fn on_localhost(address: &str) -> String {
    address.replace("127.0.0.1", "localhost")
}

fn quoted(render_toml: &str) -> String {
    toml::Value::String(render_toml.to_owned()).to_string()
}

fn joined(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dev::layout::LayoutOptions;

    fn value(table: &toml::Table, key: &str) -> toml::Value {
        let mut value = toml::Value::Table(table.clone());
        for part in key.split('.') {
            value = value.get(part).unwrap_or_else(|| panic!("{key}")).clone();
        }
        value
    }

    #[test]
    fn configs_are_valid_toml_with_the_layout_addresses() {
        let directory = tempfile::tempdir().unwrap();
        // Quotes and backslashes in the path must be escaped.
        let directory = directory.path().join("it's \"a\\b");
        let options = LayoutOptions {
            controllers: Some(3),
            brokers: Some(2),
            base_port: None,
        };
        let layout = Layout::open_or_create(&directory, options).unwrap();
        let parse = |node| render_toml(&layout, node).parse::<toml::Table>().unwrap();
        let controller = parse(NodeName::controller(2));
        let voters = value(&controller, "controller.quorum.voters");
        let expected = format!("2@{}", layout.address(NodeName::controller(2)));
        assert_eq!(
            voters.as_array().unwrap()[1].as_str(),
            Some(expected.as_str())
        );
        let broker = parse(NodeName::broker(2));
        let client = layout.address(NodeName::broker(2));
        let client = client.replace("127.0.0.1", "localhost");
        assert_eq!(
            value(&broker, "listeners.client").as_str(),
            Some(client.as_str())
        );
        assert_eq!(
            value(&broker, "log.dirs").as_str(),
            layout.data_path(NodeName::broker(2)).to_str()
        );
    }
}
