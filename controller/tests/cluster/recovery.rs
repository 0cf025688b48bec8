//! Tests the `recover` command on a quorum that has permanently lost its majority.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use trimaran_api::controller::MetadataSnapshot;
use trimaran_metadata::ImageFile;

use super::support::{Cluster, broker_addresses, eventually};

fn recover(directory: &Path, flags: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trimaran-controller"));
    command.arg("recover").arg(directory).args(flags);
    command.stdin(Stdio::null()).output().unwrap()
}

fn text(output: &Output) -> String {
    let parts = [&output.stdout, &output.stderr];
    parts.map(|part| String::from_utf8_lossy(part)).concat()
}

/// What a controller knows, as a broker keeps it in a log directory.
async fn write_broker_image(cluster: &Cluster, index: usize, log_dir: &Path) {
    let url = format!("http://{}/v1/metadata/snapshot", cluster.addresses[index]);
    let response = cluster
        .with_cluster_id(cluster.http.get(url))
        .send()
        .await
        .unwrap();
    let snapshot: MetadataSnapshot =
        serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();
    let image = snapshot.snapshot.image().unwrap();
    let file = ImageFile::encode(snapshot.cluster_id, &image).unwrap();
    std::fs::create_dir_all(log_dir.join("metadata")).unwrap();
    std::fs::write(log_dir.join("metadata/image-checkpoint"), file).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_controller_recovers_from_a_broker_image() {
    let mut cluster = Cluster::start(3, "").await;
    let (leader, left) = (cluster.leader().await, cluster.follower().await);
    let broker = broker_addresses(1).await[0];
    cluster.join(leader, 1, broker).await;
    assert_eq!(cluster.create_topic(leader, "early").await.0, 200);
    let has_it = || async {
        let topics = cluster.applied_topics(left).await;
        topics.contains(&"early".to_owned()).then_some(())
    };
    eventually("the follower has the first topic", has_it).await;
    let directory = cluster.directory(left);
    assert!(
        text(&recover(&directory, &["--yes"])).contains("use"),
        "it runs"
    );
    cluster.stop(left).await;
    assert_eq!(cluster.create_topic(leader, "late").await.0, 200);
    let log_dir = tempfile::tempdir().unwrap();
    write_broker_image(&cluster, leader, log_dir.path()).await;
    for lost in (0..3).filter(|index| *index != left) {
        cluster.kill(lost).await;
    }

    let alone = recover(&directory, &["--dry-run"]);
    assert!(
        alone.status.success() && text(&alone).contains("1 topics"),
        "{}",
        text(&alone)
    );
    let image = log_dir.path().to_str().unwrap();
    let rejected = recover(&directory, &["--image", image]);
    assert_eq!(rejected.status.code(), Some(1), "nobody said yes");
    let old_directory = cluster.property(left, "directory.id");
    let identity = directory.join("meta.properties");
    let before = std::fs::read(&identity).unwrap();
    for flags in [&["--image", image, "--yes"][..], &["--yes"]] {
        // The second time as if the first had been broken off right before its end.
        std::fs::write(&identity, &before).unwrap();
        let done = recover(&directory, flags);
        assert!(
            done.status.success() && text(&done).contains("2 topics"),
            "{}",
            text(&done)
        );
    }
    assert_ne!(cluster.property(left, "directory.id"), old_directory);

    cluster.restart(left).await;
    assert_eq!(cluster.leader().await, left);
    let mut topics = cluster.applied_topics(left).await;
    topics.sort();
    assert_eq!(topics, ["early", "late"]);
    cluster.join(left, 2, broker_addresses(1).await[0]).await;
    let (status, created) = cluster.create_topic(left, "new").await;
    assert_eq!(status, 200, "{created}");
    let (_, quorum) = cluster.get(left, "/v1/quorum").await;
    assert_eq!(
        quorum["voters"].as_array().map(Vec::len),
        Some(1),
        "{quorum}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_rejects_empty_directory_and_single_voter() {
    let empty = tempfile::tempdir().unwrap();
    let rejected = recover(empty.path(), &["--yes"]);
    assert!(!rejected.status.success());
    assert_eq!(
        std::fs::read_dir(empty.path()).unwrap().count(),
        0,
        "nothing is made there"
    );
    let mut single = Cluster::start(1, "").await;
    single.stop(0).await;
    let rejected = recover(&single.directory(0), &["--yes"]);
    assert!(
        !rejected.status.success(),
        "it is the whole quorum: {}",
        text(&rejected)
    );
    single.restart(0).await;
    single.leader().await;
}
