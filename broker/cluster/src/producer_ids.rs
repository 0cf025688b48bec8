//! [`ProducerIdAllocator`]: allocates producer ids from blocks that the controllers assign to this broker.

use std::ops::Range;
use std::time::Duration;

use trimaran_api::controller::{ProducerIdBlock, ProducerIdsRequest};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_types::{ClusterId, ProducerId};

use super::ControllerClient;

/// Timeout of a request for a block.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The unused ids of this broker's current block. They are discarded when the process exits, so no
/// id is issued twice.
#[derive(Debug)]
pub struct ProducerIdAllocator {
    /// Locked while a block is requested, so that all waiting callers share that block.
    remaining: tokio::sync::Mutex<Range<u64>>,
    /// The next block, which lets producers start while the controllers are unavailable.
    spare: parking_lot::Mutex<Option<Range<u64>>>,
}

impl Default for ProducerIdAllocator {
    fn default() -> Self {
        Self::with_block(0..0)
    }
}

impl ProducerIdAllocator {
    /// Creates an allocator that starts with the ids of `block`.
    pub fn with_block(block: Range<u64>) -> Self {
        Self {
            remaining: tokio::sync::Mutex::new(block),
            spare: parking_lot::Mutex::default(),
        }
    }

    /// Returns an unused producer id.
    ///
    /// # Errors
    /// Fails if a new block is needed and the controllers cannot assign one.
    pub async fn next(
        &self,
        controllers: &ControllerClient,
        cluster_id: ClusterId,
        request: &ProducerIdsRequest,
    ) -> Result<ProducerId, CallError> {
        let mut remaining = self.remaining.lock().await;
        loop {
            if let Some(id) = remaining.next() {
                return Ok(ProducerId(id.cast_signed()));
            }
            let spare = self.spare.lock().take();
            *remaining = match spare {
                Some(block) => block,
                None => request_block(controllers, cluster_id, request).await?,
            };
        }
    }

    /// Requests a spare block, unless there is one.
    ///
    /// # Errors
    /// Fails if the controllers cannot assign one.
    pub async fn keep_spare(
        &self,
        controllers: &ControllerClient,
        cluster_id: ClusterId,
        request: &ProducerIdsRequest,
    ) -> Result<(), CallError> {
        if self.spare.lock().is_none() {
            let block = request_block(controllers, cluster_id, request).await?;
            *self.spare.lock() = Some(block);
        }
        Ok(())
    }
}

async fn request_block(
    controllers: &ControllerClient,
    cluster_id: ClusterId,
    request: &ProducerIdsRequest,
) -> Result<Range<u64>, CallError> {
    // If the response is lost, its block is never used. The id space is large enough for that.
    let request = Request::post(paths::PRODUCER_IDS)
        .header(headers::CLUSTER_ID, cluster_id.to_string())
        .json(request);
    let block: ProducerIdBlock = controllers.query(request, TIMEOUT).await?;
    Ok(block.first..block.end)
}
