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
            // If the response is lost, its block is never used. The id space is large enough for
            // that.
            let request = Request::post(paths::PRODUCER_IDS)
                .header(headers::CLUSTER_ID, cluster_id.to_string())
                .json(request);
            let block: ProducerIdBlock = controllers.query(request, TIMEOUT).await?;
            *remaining = block.first..block.end;
        }
    }
}
