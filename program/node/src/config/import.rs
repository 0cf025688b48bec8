//! [`plan`]: what `TRIMARAN_IMPORT_KAFKA` asks for, and where the data of such an import is.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use trimaran_config::{DirectoryRole, IMPORT_VARIABLE, UnusableDirectory, check_data_directory};
use trimaran_controller::CONTROLLER_SUBDIRECTORY;
use trimaran_kafka_import::{
    ImportRequest, find_kafka_directory, has_kafka_run_since, is_finished, nested_directory,
};

use super::host::Host;
use super::topology::{self, METADATA_DIRECTORY};
use super::values::{Values, elements};
use super::{InvalidConfig, NodeConfig, Platform};

/// Returns Kafka's directories if the node must import them before it starts.
///
/// If `log.dirs` is itself Kafka's directory, the node's data lies within it. `values` then names that
/// place instead, at later starts also without the variable.
pub(super) fn plan(
    values: &mut Values,
    variables: &BTreeMap<String, String>,
    platform: Platform,
    host: &dyn Host,
) -> Result<Option<Vec<PathBuf>>, InvalidConfig> {
    let log_dirs = topology::log_directories(values, platform, host);
    let directories: Vec<&Path> = elements(&log_dirs).map(Path::new).collect();
    let text = variables.get(IMPORT_VARIABLE).map_or("", |it| it.trim());
    let sources: Vec<PathBuf> = elements(text).map(PathBuf::from).collect();
    let is_requested = text.eq_ignore_ascii_case("true") || sources == directories;
    if !is_requested && !sources.is_empty() && !text.eq_ignore_ascii_case("false") {
        return Ok(Some(sources));
    }
    let kafka = match directories[..] {
        [only] => find_kafka_directory(only),
        _ => None,
    };
    let has_copy = |it: &Path| nested_directory(it).join("meta.properties").exists();
    let is_wanted = is_requested || kafka.as_deref().is_some_and(has_copy);
    if !is_wanted || !directories.iter().any(|it| is_foreign(it)) {
        return Ok(None);
    }
    let Some(kafka) = kafka else {
        return Err(InvalidConfig(format!(
            "{IMPORT_VARIABLE}={text} needs log.dirs to be one directory that also holds the metadata \
             log of a KRaft node. Otherwise set log.dirs to an empty directory, and \
             {IMPORT_VARIABLE} to the list of Kafka's directories"
        )));
    };
    let target = nested_directory(&kafka);
    if let Some(evidence) = has_kafka_run_since(&kafka, &target).filter(|_| is_finished(&target)) {
        return Err(InvalidConfig(format!(
            "Kafka has run on {} since the import, so each has records that the other lacks. To \
             import again, move {} to another volume; to continue without Kafka's new records, \
             delete {}",
            kafka.display(),
            target.display(),
            evidence.display()
        )));
    }
    if values.get(METADATA_DIRECTORY).map(Path::new) == directories.first().copied() {
        values.take(METADATA_DIRECTORY);
    }
    values.derive("log.dirs", target.to_string_lossy());
    Ok(is_requested.then(|| vec![kafka]))
}

fn is_foreign(directory: &Path) -> bool {
    let checked = check_data_directory(directory, DirectoryRole::Broker);
    matches!(checked, Err(UnusableDirectory::Foreign { .. }))
}

/// Returns the import of `sources` for this node, or `None` if the node already has data.
pub(super) fn request(
    config: &NodeConfig,
    sources: Vec<PathBuf>,
) -> Result<Option<ImportRequest>, InvalidConfig> {
    let roles = config.broker.as_ref().zip(config.controller.as_ref());
    let with_target = roles.and_then(|roles| Some((roles, roles.0.logs.dirs.first()?)));
    let Some(((broker, controller), target)) = with_target else {
        return Err(InvalidConfig(format!(
            "{IMPORT_VARIABLE} needs process.roles=broker,controller"
        )));
    };
    let has_metadata = controller
        .metadata_directory
        .join("meta.properties")
        .exists();
    if has_metadata || broker.logs.dirs.iter().any(|it| is_finished(it)) {
        return Ok(None);
    }
    if controller.voters.len() > 1 {
        return Err(InvalidConfig(format!(
            "{IMPORT_VARIABLE} needs this node to be the only controller; add others afterwards"
        )));
    }
    if controller.metadata_directory != target.join(CONTROLLER_SUBDIRECTORY) {
        return Err(InvalidConfig(format!(
            "{IMPORT_VARIABLE} stores the metadata in {}: remove {METADATA_DIRECTORY}",
            target.display()
        )));
    }
    Ok(Some(ImportRequest {
        sources,
        target: target.clone(),
        node_id: Some(broker.broker_id),
        cluster_id: broker.cluster_id,
    }))
}
