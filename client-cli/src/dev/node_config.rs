//! Generates a node's configuration file, which contains only the settings that differ from the
//! defaults.

use std::path::Path;

use super::layout::Layout;
use super::node_name::{DevNodeName, DevNodeRole};
use super::security::{OPERATOR, SecurityFiles};
use crate::certs::COMMON_NAME_RULES;

/// Returns the TOML configuration of `node`.
pub(super) fn render_toml(layout: &Layout, node: DevNodeName) -> String {
    let controllers: Vec<DevNodeName> = layout
        .nodes()
        .into_iter()
        .filter(|node| node.role == DevNodeRole::Controller)
        .collect();
    let data = quoted(&layout.data_path(node).to_string_lossy());
    let head = "# Written by `trimaran dev` at each start: changes made here are lost.\n";
    let security = layout.security();
    let security =
        security.map_or_else(String::new, |files| security_settings(layout, &files, node));
    match node.role {
        DevNodeRole::Controller => {
            let voters = controllers
                .iter()
                .map(|voter| quoted(&format!("{}@{}", voter.id, layout.address(*voter))));
            format!(
                "{head}node.id = {}\nmetadata.log.dir = {data}\ncontroller.quorum.voters = [{}]\n{security}",
                node.id,
                joined(voters),
            )
        }
        DevNodeRole::Broker => {
            let servers = controllers
                .iter()
                .map(|server| quoted(&layout.address(*server)));
            format!(
                "{head}node.id = {}\nlog.dirs = {data}\n\
                 controller.quorum.bootstrap.servers = [{}]\n{}{}{security}",
                node.id,
                joined(servers),
                listener_settings(layout, node),
                bucket_settings(layout),
            )
        }
    }
}

fn listener_settings(layout: &Layout, broker: DevNodeName) -> String {
    let client = on_localhost(&layout.address(broker));
    let inter_node = layout.inter_node_address(broker.id);
    let kafka = on_localhost(&layout.kafka_address(broker.id));
    if layout.is_secure() {
        format!("listeners = \"SASL_SSL://{kafka},HTTPS://{client},INTER_NODE://{inter_node}\"\n")
    } else {
        format!(
            "listeners.client = \"{client}\"\nlisteners.inter_node = \"{inter_node}\"\n\
             listeners.kafka = \"{kafka}\"\n"
        )
    }
}

/// The intervals are short, so that an experiment shows its effect within seconds.
fn bucket_settings(layout: &Layout) -> String {
    layout.bucket_url().map_or_else(String::new, |url| {
        format!(
            "remote.log.storage.url = {}\nremote.log.upload.interval.ms = 5000\n\
             remote.log.backup.interval.ms = 5000\n",
            quoted(&url)
        )
    })
}

fn security_settings(layout: &Layout, files: &SecurityFiles, node: DevNodeName) -> String {
    let path = |path: &Path| quoted(&path.to_string_lossy());
    let mut settings = vec![
        (
            "ssl.keystore.location",
            path(&files.certificates.keystore_path(&node.to_string())),
        ),
        (
            "ssl.truststore.location",
            path(&files.certificates.authority_path()),
        ),
        ("audit.log", path(&layout.audit_log_path(node))),
    ];
    match node.role {
        DevNodeRole::Controller => {
            settings.push(("super.users", quoted(&format!("User:CN={OPERATOR}"))))
        }
        DevNodeRole::Broker => settings.extend([
            ("listener.name.https.ssl.client.auth", quoted("requested")),
            ("ssl.principal.mapping.rules", quoted(COMMON_NAME_RULES)),
            ("authorizer.mode", quoted("enforce")),
            ("bootstrap.admin.user", quoted(files.user)),
            ("bootstrap.admin.password.file", path(&files.password_file)),
        ]),
    }
    let lines = settings
        .into_iter()
        .map(|(key, value)| format!("{key} = {value}\n"));
    lines.collect()
}

/// Uses `localhost`, because clients connect by that name over either IPv4 or IPv6.
pub(super) fn on_localhost(address: &str) -> String {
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
            secure: false,
            tiered: false,
        };
        let layout = Layout::open_or_create(&directory, options).unwrap();
        let parse = |node| render_toml(&layout, node).parse::<toml::Table>().unwrap();
        let controller = parse(DevNodeName::controller(2));
        let voters = value(&controller, "controller.quorum.voters");
        let expected = format!("2@{}", layout.address(DevNodeName::controller(2)));
        assert_eq!(
            voters.as_array().unwrap()[1].as_str(),
            Some(expected.as_str())
        );
        let broker = parse(DevNodeName::broker(2));
        let client = layout.address(DevNodeName::broker(2));
        let client = client.replace("127.0.0.1", "localhost");
        assert_eq!(
            value(&broker, "listeners.client").as_str(),
            Some(client.as_str())
        );
        assert_eq!(
            value(&broker, "log.dirs").as_str(),
            layout.data_path(DevNodeName::broker(2)).to_str()
        );
    }

    #[test]
    fn cluster_gains_a_bucket_and_keeps_it_without_the_option() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path().join("a #1");
        let broker_config = |tiered| {
            let options = LayoutOptions {
                tiered,
                ..LayoutOptions::default()
            };
            let layout = Layout::open_or_create(&directory, options).unwrap();
            std::fs::read_to_string(layout.config_path(DevNodeName::broker(3))).unwrap()
        };
        assert!(!broker_config(false).contains("remote."));
        for tiered in [true, false] {
            let table = broker_config(tiered).parse::<toml::Table>().unwrap();
            let url = value(&table, "remote.log.storage.url");
            assert!(url.as_str().unwrap().ends_with("/a%20%231/bucket"), "{url}");
        }
    }

    #[test]
    fn secure_broker_has_only_tls_listeners_and_no_inline_secret() {
        let directory = tempfile::tempdir().unwrap();
        let options = LayoutOptions {
            secure: true,
            ..LayoutOptions::default()
        };
        let layout = Layout::open_or_create(directory.path(), options).unwrap();
        let text = render_toml(&layout, DevNodeName::broker(2));
        let table = text.parse::<toml::Table>().unwrap();
        let setting = |key| value(&table, key).as_str().unwrap().to_owned();
        let listeners = setting("listeners");
        let names = listeners.split(',').map(|it| it.split(':').next().unwrap());
        assert_eq!(
            names.collect::<Vec<_>>(),
            ["SASL_SSL", "HTTPS", "INTER_NODE"]
        );
        assert!(setting("ssl.keystore.location").ends_with("/certs/broker-2.pem"));
        assert!(setting("audit.log").ends_with("/logs/broker-2.audit.log"));
        let password = std::fs::read_to_string(setting("bootstrap.admin.password.file")).unwrap();
        assert!(!text.contains(password.trim()));
    }
}
