//! Tests the `recover` command on a quorum that has permanently lost its majority.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::json;
use trimaran_api::controller::MetadataSnapshot;
use trimaran_api::problems::RECOVER_FROM_BROKERS;
use trimaran_api::{headers, paths};
use trimaran_metadata::ImageFile;
use trimaran_test_support::find_binary;

use super::support::{Cluster, TIMEOUT, broker_addresses, copy_directory, eventually};

fn recover(directory: &Path, flags: &[&str]) -> Output {
    let mut command = Command::new(find_binary("trimaran-controller").unwrap());
    command.arg("recover").arg(directory).args(flags);
    command.stdin(Stdio::null()).output().unwrap()
}

fn text(output: &Output) -> String {
    let parts = [&output.stdout, &output.stderr];
    parts.map(|part| String::from_utf8_lossy(part)).concat()
}

/// Writes a controller's metadata image to `log_dir` in a broker's checkpoint format.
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
    let (leader, survivor) = (cluster.leader().await, cluster.follower().await);
    let broker = broker_addresses(1).await[0];
    cluster.join(leader, 1, broker).await;
    assert_eq!(cluster.create_topic(leader, "early").await.0, 200);
    let has_topic = || async {
        let topics = cluster.applied_topics(survivor).await;
        topics.contains(&"early".to_owned()).then_some(())
    };
    eventually("the follower has the first topic", has_topic).await;
    let directory = cluster.directory(survivor);
    assert!(
        text(&recover(&directory, &["--yes"])).contains("use"),
        "the directory of a running controller must be rejected"
    );
    cluster.stop(survivor).await;
    assert_eq!(cluster.create_topic(leader, "late").await.0, 200);
    let log_dir = tempfile::tempdir().unwrap();
    write_broker_image(&cluster, leader, log_dir.path()).await;
    for lost in (0..3).filter(|index| *index != survivor) {
        cluster.kill(lost).await;
    }

    let dry_run = recover(&directory, &["--dry-run"]);
    assert!(
        dry_run.status.success() && text(&dry_run).contains("1 topics"),
        "{}",
        text(&dry_run)
    );
    let image = log_dir.path().to_str().unwrap();
    let rejected = recover(&directory, &["--image", image]);
    assert_eq!(
        rejected.status.code(),
        Some(1),
        "an unconfirmed recovery must fail"
    );
    let old_directory = cluster.property(survivor, "directory.id");
    let identity = directory.join("meta.properties");
    let before = std::fs::read(&identity).unwrap();
    for flags in [&["--image", image, "--yes"][..], &["--yes"]] {
        // Restoring the old file makes the second run behave as if the first was interrupted just
        // before it finished.
        std::fs::write(&identity, &before).unwrap();
        let output = recover(&directory, flags);
        assert!(
            output.status.success() && text(&output).contains("2 topics"),
            "{}",
            text(&output)
        );
    }
    assert_ne!(cluster.property(survivor, "directory.id"), old_directory);

    cluster.restart(survivor).await;
    assert_eq!(cluster.leader().await, survivor);
    let mut topics = cluster.applied_topics(survivor).await;
    topics.sort();
    assert_eq!(topics, ["early", "late"]);
    cluster
        .join(survivor, 2, broker_addresses(1).await[0])
        .await;
    let (status, created) = cluster.create_topic(survivor, "new").await;
    assert_eq!(status, 200, "{created}");
    let (_, quorum) = cluster.get(survivor, "/v1/quorum").await;
    assert_eq!(
        quorum["voters"].as_array().map(Vec::len),
        Some(1),
        "{quorum}"
    );

    // The lost controllers are a majority of the old voters.
    let lost = Vec::from_iter((0..3).filter(|index| *index != survivor));
    for index in &lost {
        cluster.restart(*index).await;
    }
    for index in lost {
        let mut controller = cluster.controllers[index].take().unwrap();
        let exit = tokio::time::timeout(TIMEOUT, controller.wait_for_exit()).await;
        let error = exit.expect("the controller must exit").unwrap_err();
        assert_eq!(error.exit_status(), 2);
        let message = error.to_string();
        assert!(message.contains("recovered without this"), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn recover_rejects_empty_directory_and_single_voter() {
    let empty = tempfile::tempdir().unwrap();
    let rejected = recover(empty.path(), &["--yes"]);
    assert!(!rejected.status.success());
    assert_eq!(
        std::fs::read_dir(empty.path()).unwrap().count(),
        0,
        "no files must be created in the directory"
    );
    let mut single = Cluster::start(1, "").await;
    single.stop(0).await;
    let rejected = recover(&single.directory(0), &["--yes"]);
    assert!(
        !rejected.status.success(),
        "the controller is already the only voter: {}",
        text(&rejected)
    );
    single.restart(0).await;
    single.leader().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_id_is_issued_while_a_broker_reports_lost_metadata() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 600000").await;
    let addresses = broker_addresses(2).await;
    let witness = cluster.join(0, 1, addresses[0]).await;
    let epoch = cluster.join(0, 2, addresses[1]).await;
    let ids = json!({ "broker_id": 2, "broker_epoch": epoch });
    for problem in [Some(RECOVER_FROM_BROKERS), Some("no controller"), None] {
        let heartbeat = json!({
            "broker_id": 1, "broker_epoch": witness, "metadata_end": u32::MAX,
            "want_fence": false, "want_shutdown": false, "metadata_problem": problem,
        });
        let (status, _) = cluster.post(0, paths::BROKER_HEARTBEAT, &heartbeat).await;
        assert_eq!(status, 200);
        let (status, response) = cluster.post(0, paths::PRODUCER_IDS, &ids).await;
        let is_lost = problem == Some(RECOVER_FROM_BROKERS);
        assert_eq!(status != 200, is_lost, "{response}");
        assert_eq!(response.to_string().contains("quorum recover"), is_lost);
        let can_stop = cluster
            .http
            .get(cluster.url(0, &format!("{}?brokers=2", paths::CAN_STOP)));
        for response in [
            cluster.create_topic(0, "t").await.1.to_string(),
            cluster
                .post(0, paths::SECURITY, &json!({}))
                .await
                .1
                .to_string(),
            can_stop.send().await.unwrap().text().await.unwrap(),
        ] {
            assert_eq!(response.contains("reject changes"), is_lost, "{response}");
        }
    }
}

/// No node can notice this restoration, but the producers that got the lost ids may still run.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_that_is_restored_as_a_whole_does_not_repeat_producer_ids() {
    let mut cluster = Cluster::start(1, "broker.session.timeout.ms = 600000").await;
    let epoch = cluster.join(0, 1, broker_addresses(1).await[0]).await;
    let request = json!({ "broker_id": 1, "broker_epoch": epoch });
    let allocate = async |cluster: &Cluster| {
        let first_id =
            || async { cluster.post(0, paths::PRODUCER_IDS, &request).await.1["first"].as_u64() };
        eventually("a block is allocated", first_id).await
    };
    let stored = allocate(&cluster).await;
    assert_eq!(allocate(&cluster).await, stored + 1_000);
    cluster.stop(0).await;
    let directory = cluster.directory(0);
    let snapshot = directory.with_extension("snapshot");
    copy_directory(&directory, &snapshot);
    cluster.restart(0).await;
    let lost = allocate(&cluster).await;
    cluster.stop(0).await;
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::rename(snapshot, directory).unwrap();
    cluster.restart(0).await;
    let new = allocate(&cluster).await;
    assert!(new >= stored + 2_000);
    assert_ne!(new, lost);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_id_is_issued_while_a_starting_broker_reports_lost_metadata() {
    let cluster = Cluster::start(1, "broker.session.timeout.ms = 600000").await;
    let epoch = cluster.join(0, 1, broker_addresses(1).await[0]).await;
    let ids = json!({ "broker_id": 1, "broker_epoch": epoch });
    assert_eq!(cluster.post(0, paths::PRODUCER_IDS, &ids).await.0, 200);
    let is_rejected = || async {
        let poll = cluster.http.get(cluster.url(0, paths::METADATA_LOG));
        let poll = cluster.with_cluster_id(poll.header(headers::LOST_METADATA, "1"));
        assert!(poll.send().await.unwrap().status().is_success());
        let (_, response) = cluster.post(0, paths::PRODUCER_IDS, &ids).await;
        response
            .to_string()
            .contains("quorum recover")
            .then_some(())
    };
    eventually("the controller issues no ids", is_rejected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_keep_their_owner_if_root_runs_the_command() {
    let mut cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    cluster.stop(0).await;
    let directory = cluster.directory(0);
    let run = |program: &str, before: &[&str], after: &[&str]| {
        Command::new(program)
            .args(before)
            .arg(&directory)
            .args(after)
            .output()
            .unwrap()
    };
    // This fails for other users, whose files never belong to root.
    run("chown", &["-R", "65534"], &[]);
    assert!(text(&recover(&directory, &["--dry-run"])).contains("already the only voter"));
    assert_eq!(text(&run("find", &[], &["-uid", "0"])), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_image_wins_over_a_longer_log_only_if_that_has_lost_its_changes() {
    let mut cluster = Cluster::start(1, "broker.session.timeout.ms = 600000").await;
    cluster.join(0, 1, broker_addresses(1).await[0]).await;
    let directory = cluster.directory(0);
    let [backup, older, newer] =
        ["backup", "older", "newer"].map(|it| directory.with_extension(it));
    write_broker_image(&cluster, 0, &older).await;
    cluster.stop(0).await;
    copy_directory(&directory, &backup);
    cluster.restart(0).await;
    cluster.leader().await;
    assert_eq!(cluster.create_topic(0, "lost").await.0, 200);
    write_broker_image(&cluster, 0, &newer).await;
    cluster.stop(0).await;
    // The broker of this combined node has not stored the change that its controller has committed.
    let combined = directory.with_extension("combined");
    copy_directory(&older, &combined);
    copy_directory(&directory, &combined.join("controller"));
    std::fs::remove_dir_all(&directory).unwrap();
    copy_directory(&backup, &directory);
    cluster.restart(0).await;
    cluster.leader().await;
    for name in ["a", "b", "c"] {
        assert_eq!(cluster.create_topic(0, name).await.0, 200);
    }
    cluster.stop(0).await;

    // A node with both roles has its metadata log within the broker's directory.
    copy_directory(&directory, &older.join("controller"));
    let [older, newer] = [&older, &newer].map(|it| it.to_str().unwrap());
    let report = text(&recover(Path::new(older), &["--image", older, "--dry-run"]));
    assert!(
        report.contains("its own log") && report.contains("3 topics"),
        "{report}"
    );
    let flags = ["--image", older, "--dry-run"];
    let report = text(&recover(&combined, &flags));
    assert!(
        ["its own log", "1 topic", "warning: ignored"]
            .iter()
            .all(|it| report.contains(it)),
        "{report}"
    );
    for other in [combined.join("controller"), combined] {
        let flags = [
            "--image",
            other.to_str().unwrap(),
            "--image",
            older,
            "--dry-run",
        ];
        let report = text(&recover(&directory, &flags));
        assert!(
            report.contains("combined/controller") && report.contains("1 topic"),
            "{report}"
        );
    }
    let recovered = directory.with_extension("recovered");
    copy_directory(&backup, &recovered);
    let backup = backup.to_str().unwrap();
    assert!(
        recover(&recovered, &["--image", backup, "--yes"])
            .status
            .success()
    );
    let second = recover(&recovered, &["--image", newer, "--yes"]);
    assert!(
        !second.status.success() && text(&second).contains("an earlier recovery has given up"),
        "{second:?}"
    );
    let flags = ["--image", newer, "--image", older, "--yes"];
    let report = text(&recover(&directory, &flags));
    assert!(
        report.contains("only this log has will be LOST"),
        "{report}"
    );
    cluster.restart(0).await;
    cluster.leader().await;
    assert_eq!(cluster.applied_topics(0).await, ["lost"]);
}
