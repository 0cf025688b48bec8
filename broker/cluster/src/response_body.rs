//! A response body that counts against a memory budget until it has been sent.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
use trimaran_types::limits::BATCH_BYTES_DEFAULT;

/// Maximum size of a chunk passed to the connection, which may copy it.
const CHUNK_BYTES_MAX: usize = 256 * 1024;

/// A response above this size may exceed the whole budget. Only a batch above the default size limit makes
/// a response this large.
const LARGE_RESPONSE_BYTES: usize = 3 * BATCH_BYTES_DEFAULT;

/// Reserves memory for a response, which stays buffered until the client has read it.
///
/// # Errors
/// Returns a retriable error if the budget is exhausted.
pub fn reserve_response(budget: &Arc<ByteBudget>, bytes: usize) -> Result<ByteShare, ApiError> {
    let mut share = budget.share();
    let is_reserved = match bytes > LARGE_RESPONSE_BYTES
        || (bytes > budget.capacity() && bytes <= budget.bytes_max())
    {
        true => share.try_grow_large(bytes),
        false => share.grow(bytes),
    };
    if is_reserved {
        return Ok(share);
    }
    let message = "responses that clients have not read yet fill queued.max.response.bytes; try again in a \
         moment";
    Limit::ResponseMemory.report(message);
    Err(ApiError::throttled(message))
}

/// Creates a body that holds `share` until its last chunk is sent or dropped, because every chunk keeps
/// the whole buffer allocated.
pub fn budgeted_body(bytes: Bytes, share: ByteShare) -> Body {
    let bytes = budgeted_bytes(bytes, share);
    Body::new(BudgetedBody { bytes })
}

/// Returns the same bytes, which hold `share` until they are dropped.
pub fn budgeted_bytes(bytes: Bytes, share: ByteShare) -> Bytes {
    Bytes::from_owner(BudgetedBytes {
        bytes,
        _share: share,
    })
}

struct BudgetedBytes {
    bytes: Bytes,
    _share: ByteShare,
}

impl AsRef<[u8]> for BudgetedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[derive(Debug)]
struct BudgetedBody {
    bytes: Bytes,
}

impl HttpBody for BudgetedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let this = self.get_mut();
        if this.bytes.is_empty() {
            return Poll::Ready(None);
        }
        let chunk = this.bytes.split_to(this.bytes.len().min(CHUNK_BYTES_MAX));

        Poll::Ready(Some(Ok(Frame::data(chunk))))
    }

    fn is_end_stream(&self) -> bool {
        self.bytes.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.bytes.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test]
    async fn budget_is_released_on_send_and_on_drop() {
        let bytes = Bytes::from(vec![7; 600 * 1024]);
        let budget = ByteBudget::new(bytes.len());
        let share = || reserve_response(&budget, bytes.len()).unwrap();
        let mut body = budgeted_body(bytes.clone(), share());
        assert_eq!(body.size_hint().exact(), Some(bytes.len() as u64));
        let first = body.frame().await.unwrap().unwrap().into_data().unwrap();

        assert!(reserve_response(&budget, bytes.len()).is_err());
        drop(body);
        assert_eq!(budget.used_bytes(), bytes.len());
        drop(first);
        assert_eq!(budget.used_bytes(), 0);
        let collected = budgeted_body(bytes.clone(), share())
            .collect()
            .await
            .unwrap();
        assert_eq!(collected.to_bytes(), bytes);
        assert_eq!(budget.used_bytes(), 0);
    }
}
