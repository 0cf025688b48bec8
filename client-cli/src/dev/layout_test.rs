//! Tests that a directory yields the same cluster at every start.

use super::*;

#[test]
fn a_second_start_finds_the_same_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let options = LayoutOptions {
        controllers: Some(2),
        brokers: Some(2),
        base_port: None,
        secure: false,
        tiered: false,
    };
    let created = Layout::open_or_create(directory.path(), options).unwrap();
    let reopened = Layout::open_or_create(directory.path(), LayoutOptions::default()).unwrap();
    assert_eq!(created.file, reopened.file);
    assert_eq!(
        reopened
            .nodes()
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>(),
        ["controller-1", "controller-2", "broker-1", "broker-2"]
    );
    let addresses: std::collections::BTreeSet<String> = reopened
        .nodes()
        .into_iter()
        .map(|node| reopened.address(node))
        .collect();
    assert_eq!(addresses.len(), 4, "{addresses:?}");
    assert_eq!(reopened.address(DevNodeName::broker(9)), "");
    let servers = reopened.bootstrap_servers();
    assert_eq!(servers.matches("127.0.0.1:").count(), 2, "{servers}");
}

#[test]
fn added_broker_persists_across_starts() {
    let directory = tempfile::tempdir().unwrap();
    let options = LayoutOptions {
        controllers: Some(1),
        brokers: Some(2),
        base_port: None,
        secure: false,
        tiered: false,
    };
    let mut layout = Layout::open_or_create(directory.path(), options).unwrap();
    let added = layout.add_broker().unwrap();
    assert_eq!(added, DevNodeName::broker(3));
    assert!(layout.config_path(added).is_file());
    // Both the original and the current broker count are accepted.
    for brokers in [None, Some(2), Some(3)] {
        let options = LayoutOptions { brokers, ..options };
        let reopened = Layout::open_or_create(directory.path(), options).unwrap();
        assert_eq!(reopened.file, layout.file, "{brokers:?}");
    }
    let mut ports = layout.http_ports();
    ports.extend(layout.kafka_ports());
    let distinct: std::collections::BTreeSet<u16> = ports.iter().copied().collect();
    assert_eq!(distinct.len(), 1 + 3 * 3, "{ports:?}");
}

#[test]
fn different_node_count_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let options = LayoutOptions {
        controllers: Some(1),
        brokers: Some(1),
        base_port: None,
        secure: false,
        tiered: false,
    };
    Layout::open_or_create(directory.path(), options).unwrap();
    let other = LayoutOptions {
        brokers: Some(2),
        ..LayoutOptions::default()
    };
    let failure = Layout::open_or_create(directory.path(), other).unwrap_err();
    assert!(
        failure.message().contains("1 controllers and 1 brokers"),
        "{failure:?}"
    );
}

#[test]
fn corrupt_layout_file_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join(FILE_NAME), "{").unwrap();
    let failure = Layout::open(directory.path()).unwrap_err();
    assert!(
        failure.message().contains("dev.json is not usable"),
        "{failure:?}"
    );
    fs::write(
        directory.path().join(FILE_NAME),
        r#"{"format":9,"controllers":[],"brokers":[]}"#,
    )
    .unwrap();
    assert!(
        Layout::open(directory.path())
            .unwrap_err()
            .message()
            .contains("format version 9")
    );
}

#[test]
fn secure_cluster_resumes_without_the_flag_and_secures_an_added_broker() {
    let directory = tempfile::tempdir().unwrap();
    let options = LayoutOptions {
        controllers: Some(1),
        brokers: Some(1),
        base_port: None,
        secure: true,
        tiered: false,
    };
    Layout::open_or_create(directory.path(), options).unwrap();
    let mut layout = Layout::open_or_create(directory.path(), LayoutOptions::default()).unwrap();
    let added = layout.add_broker().unwrap();
    let security = layout.security().unwrap();
    assert!(security.certificates.keystore_path("broker-2").is_file());
    let kcat = fs::read_to_string(security.kcat_config).unwrap();
    assert!(kcat.contains(&node_config::on_localhost(&layout.kafka_address(added.id))));
    for role in [DevNodeRole::Broker, DevNodeRole::Controller] {
        let target = layout.target(role);
        assert!(target.servers.iter().all(ServerAddress::uses_tls));
        crate::connection::http_client(&target).unwrap();
    }
}

#[test]
fn plaintext_cluster_rejects_the_secure_flag() {
    let directory = tempfile::tempdir().unwrap();
    let plaintext = LayoutOptions::default();
    Layout::open_or_create(directory.path(), plaintext).unwrap();
    let secure = LayoutOptions {
        secure: true,
        ..plaintext
    };
    let failure = Layout::open_or_create(directory.path(), secure).unwrap_err();
    assert!(failure.message().ends_with("created without --secure"));
}
