//! Charges parsed bodies and responses to the memory of their principal (P-SHARE).
//!
//! The account belongs to the request's task, so that what an extractor reserves stays charged until
//! the handler has finished.

use std::cell::RefCell;

use axum::body::{HttpBody, to_bytes};
use axum::response::Response;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::response_body::budgeted_body;
use trimaran_broker_ops::{App, ByteShare, MemoryBudgets};
use trimaran_security::Principal;

/// The most memory that the parsed form of a body may take.
const PARSED_BYTES_MAX: usize = 160 * 1024 * 1024;
/// The memory of a JSON object with up to eleven members, in a tree of any shape.
const OBJECT_BYTES: usize = 640;
/// The estimated memory for each further value, with its copies and its result.
const VALUE_BYTES: usize = 160;
/// The estimated number of copies of a body's text.
const TEXT_COPIES: usize = 3;

struct Account {
    principal: Principal,
    shares: RefCell<Vec<ByteShare>>,
}

tokio::task_local! {
    static ACCOUNT: Account;
}

/// What happens to a response for which there is no memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseKind {
    /// An error replaces it, because the request has changed nothing.
    Repeatable,
    /// It is sent anyway, and holds up the principal's next requests until the client has read it.
    Outcome,
    /// Its handler has reserved the memory.
    Records,
}

/// Runs a handler on the account of `principal`, and charges its response until the client has read it.
pub async fn serve(
    app: &App,
    principal: Principal,
    kind: ResponseKind,
    handler: impl Future<Output = Response>,
) -> Response {
    let account = Account {
        principal: principal.clone(),
        shares: RefCell::default(),
    };
    let response = ACCOUNT.scope(account, handler).await;
    let bytes = response
        .body()
        .size_hint()
        .exact()
        .and_then(|length| usize::try_from(length).ok())
        .unwrap_or(0);
    if bytes <= MemoryBudgets::UNCHARGED_BYTES_MAX || kind == ResponseKind::Records {
        return response;
    }
    let mut share = app.memory.for_work(&principal).share();
    if kind == ResponseKind::Outcome {
        share.charge(bytes);
    } else if !share.grow(bytes) && !share.try_grow_large(bytes) {
        return exhausted().to_response();
    }
    let (head, body) = response.into_parts();
    match to_bytes(body, usize::MAX).await {
        Ok(body) => Response::from_parts(head, budgeted_body(body, share)),
        Err(error) => ApiError::new(500, error.to_string()).to_response(),
    }
}

/// Returns the principal of the current request. A request from another node has the internal one.
pub fn principal() -> Principal {
    ACCOUNT
        .try_with(|account| account.principal.clone())
        .unwrap_or_else(|_| Principal::internal())
}

/// Reserves memory until the current request's handler has finished.
pub fn reserve(app: &App, bytes: usize) -> Result<(), ApiError> {
    if bytes <= MemoryBudgets::UNCHARGED_BYTES_MAX {
        return Ok(());
    }
    let mut share = app.memory.for_work(&principal()).share();
    if !share.grow(bytes) && !share.try_grow_large(bytes) {
        return Err(exhausted());
    }
    // A request from another node has no account to hold the share.
    let _ = ACCOUNT.try_with(|account| account.shares.borrow_mut().push(share));
    Ok(())
}

/// Reserves the memory for the parsed form of `json`, which can be a hundred times its size.
pub fn reserve_for_json(app: &App, json: &[u8]) -> Result<(), ApiError> {
    let bytes = estimate_parsed_bytes(json);
    if bytes > PARSED_BYTES_MAX {
        let message = format!(
            "the body has so many values that it needs more than {PARSED_BYTES_MAX} bytes of memory; split the request"
        );
        return Err(ApiError::new(413, message));
    }
    reserve(app, bytes)
}

fn estimate_parsed_bytes(json: &[u8]) -> usize {
    let mut total = TEXT_COPIES * json.len();
    let mut is_in_string = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => {
                bytes.next();
            }
            (b'{', false) => total += OBJECT_BYTES,
            (b'[' | b',', false) => total += VALUE_BYTES,
            _ => {}
        }
    }
    total
}

fn exhausted() -> ApiError {
    let message = "the user's other requests and unread responses fill its share of the memory; try again in a moment";
    Limit::UserMemory.report(message);
    ApiError::throttled(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn punctuation_within_strings_is_text() {
        let json = br#"{"a\"{,":[1,"\\"],"b":2}"#;
        assert_eq!(
            estimate_parsed_bytes(json),
            TEXT_COPIES * json.len() + OBJECT_BYTES + 3 * VALUE_BYTES
        );
    }
}
