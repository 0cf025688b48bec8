//! [`Pending`]: appends that have been sent and await a response.

use std::collections::HashMap;

use bytes::BytesMut;
use tokio::sync::oneshot;
use tokio::time::Instant;
use trimaran_api::client::CallError;
use trimaran_api::replica::append_stream::{AppendFrame, AppendResponseFrame, FrameError};

use super::{AppendResult, Outgoing};

/// The in-flight appends of one connection. An append is registered before its first byte can be
/// written, and is removed when its response arrives or the connection ends.
#[derive(Debug, Default)]
pub(super) struct Pending {
    last_id: u64,
    replies: HashMap<u64, oneshot::Sender<AppendResult>>,
}

impl Pending {
    pub(super) fn len(&self) -> usize {
        self.replies.len()
    }

    /// Encodes an append at the end of `output`. Skips it if the caller is no longer waiting.
    pub(super) fn encode_append(
        &mut self,
        outgoing: Outgoing,
        address: &str,
        output: &mut BytesMut,
    ) {
        if outgoing.reply.is_closed() {
            return;
        }
        let remaining = outgoing.deadline.saturating_duration_since(Instant::now());
        let id = self.last_id + 1;
        let frame = AppendFrame {
            id,
            partition: outgoing.partition,
            acks: outgoing.acks,
            timeout_ms: u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX),
            batches: outgoing.batches,
        };
        match frame.encode(output) {
            Ok(()) => {
                self.last_id = id;
                self.replies.insert(id, outgoing.reply);
            }
            Err(error) => {
                let _ = outgoing.reply.send(Err(unsent(address, &error)));
            }
        }
    }

    /// Delivers the complete responses at the start of `input` to their callers.
    ///
    /// # Errors
    /// Fails if the input is not a valid response frame.
    pub(super) fn dispatch_responses(&mut self, input: &mut BytesMut) -> Result<(), FrameError> {
        while let Some(AppendResponseFrame { id, result }) = AppendResponseFrame::decode(input)? {
            if let Some(reply) = self.replies.remove(&id) {
                // The caller may have stopped waiting.
                let _ = reply.send(result.map_err(CallError::Refused));
            }
        }
        Ok(())
    }

    /// Fails all in-flight appends after the connection has ended. Their outcome is unknown.
    pub(super) fn fail_all(self, address: &str, cause: &str) {
        for reply in self.replies.into_values() {
            let _ = reply.send(Err(CallError::Broken {
                address: address.to_owned(),
                cause: cause.to_owned(),
            }));
        }
    }
}

/// Returns the error for an append that was never written to a connection.
pub(super) fn unsent(address: &str, cause: &dyn std::fmt::Display) -> CallError {
    CallError::Unreachable {
        address: address.to_owned(),
        cause: cause.to_string(),
    }
}
