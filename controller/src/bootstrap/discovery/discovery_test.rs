//! Tests how the voters' bootstrap responses are evaluated.

use trimaran_types::{ControllerId, DirectoryId};

use super::*;

fn voter(id: u64) -> VoterAddress {
    VoterAddress {
        controller_id: ControllerId(id),
        address: format!("127.0.0.1:{id}"),
    }
}

fn status(id: u64, cluster: Option<u128>) -> BootstrapStatus {
    BootstrapStatus {
        controller_id: ControllerId(id),
        directory_id: DirectoryId::from_uuid(Uuid::from_u128(u128::from(id))),
        cluster_id: cluster.map(|cluster| ClusterId::from_uuid(Uuid::from_u128(cluster))),
        voters: Vec::new(),
        metadata_version: MetadataVersion::LATEST,
    }
}

fn timed_out() -> Result<BootstrapStatus, CallError> {
    Err(CallError::TimedOut {
        address: "x".to_owned(),
    })
}

#[test]
fn unresponsive_and_misidentified_voters_are_missing() {
    let (two, three, four) = (voter(2), voter(3), voter(4));
    let responses = [
        (&two, Ok(status(2, None))),
        (&three, timed_out()),
        (&four, Ok(status(9, None))),
    ];
    assert_eq!(
        missing_voters(&responses),
        ["3 at 127.0.0.1:3", "4 at 127.0.0.1:4"]
    );
    assert!(existing_bootstrap_record(&responses).unwrap().is_none());
}

#[test]
fn one_bootstrapped_voter_suffices_and_two_clusters_fail() {
    let (two, three) = (voter(2), voter(3));
    let responses = [(&two, timed_out()), (&three, Ok(status(3, Some(7))))];
    let record = existing_bootstrap_record(&responses).unwrap().unwrap();
    assert_eq!(record.cluster_id, ClusterId::from_uuid(Uuid::from_u128(7)));
    let responses = [
        (&two, Ok(status(2, Some(8)))),
        (&three, Ok(status(3, Some(7)))),
    ];
    let error = existing_bootstrap_record(&responses)
        .unwrap_err()
        .to_string();
    assert!(error.contains("controller 2 belongs to cluster"), "{error}");
}

#[test]
fn new_cluster_uses_highest_version_supported_by_all_voters() {
    let config = "node.id = 1\nmetadata.log.dir = 'x'\n\
                  controller.quorum.voters = '1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3'\n";
    let settings = trimaran_config::Settings::parse(config, &[]).unwrap();
    let config = ControllerConfig::from_settings(settings).unwrap();
    let (two, three, own) = (voter(2), voter(3), status(1, None));
    let mut responses = [(&two, Ok(status(2, None))), (&three, Ok(status(3, None)))];
    let record = new_bootstrap_record(&config, &own, &responses);
    assert_eq!(record.metadata_version, MetadataVersion::LATEST);
    // A controller of release 0.1, which reports no metadata version.
    let old = r#"{"controller_id":3,"directory_id":"AAAAAAAAAAAAAAAAAAAAAw","cluster_id":null}"#;
    responses[1].1 = Ok(serde_json::from_str(old).unwrap());
    let record = new_bootstrap_record(&config, &own, &responses);
    assert_eq!(record.metadata_version, MetadataVersion::V1);
}
