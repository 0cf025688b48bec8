//! [`MarkerWriter`]: lets a coordinator write the transaction markers of its own partitions.

use std::fmt::Debug;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use trimaran_records::{BatchProducer, EndMarker, RecordBatch};
use trimaran_types::TopicIdPartition;
use trimaran_types::replica::AppendResponse;

use super::Replicas;
use crate::partition::PartitionError;

/// Writes transaction markers for some partitions. Group coordinators implement it, because markers
/// commit or abort their pending offsets.
pub trait MarkerWriter: Debug + Send + Sync + 'static {
    /// Returns whether this writer handles the partition's markers.
    fn handles(&self, partition: TopicIdPartition) -> bool;

    /// Writes the marker that ends the transaction of `writer`.
    fn write(
        &self,
        partition: TopicIdPartition,
        writer: BatchProducer,
        marker: EndMarker,
    ) -> BoxFuture<'_, Result<AppendResponse, PartitionError>>;
}

impl Replicas {
    /// Installs the marker writer. Only the first call has an effect.
    pub fn set_marker_writer(&self, writer: Arc<dyn MarkerWriter>) {
        let _ = self.marker_writer.set(writer);
    }
}

/// Returns the producer and marker if `batches` is a single transaction marker.
pub fn marker_in(batches: &[RecordBatch]) -> Option<(BatchProducer, EndMarker)> {
    let [batch] = batches else { return None };
    Some((batch.header().producer?, EndMarker::read(batch)?))
}
