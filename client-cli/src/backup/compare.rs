//! `trimaran backup compare`: compares restored topics with the cluster that was backed up.

use trimaran_api::paths;
use trimaran_api::rest::backup::CompareRestoreRequest;
use trimaran_types::TopicName;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::mirror::options::SourceOptions;
use crate::mirror::verify;
use crate::output::Printer;

pub(super) async fn run(
    source: &SourceOptions,
    topics: &[TopicName],
    connection: &Connection,
    printer: &mut Printer,
) -> Result {
    let (source, source_config) = source.read_required(connection)?;
    let request = |from| CompareRestoreRequest {
        source: source.clone(),
        source_config: source_config.clone(),
        topics: topics.to_vec(),
        from,
    };
    let total = verify::compare(connection, paths::RESTORE_COMPARE, request).await?;
    if total.partitions == 0 {
        return Err(Failure::failed("nothing was compared, because this cluster has restored the records of none of these topics")
            .try_next("the same command against the cluster of the rehearsal"));
    }
    verify::report(&total, printer)
}
