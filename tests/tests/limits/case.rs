//! [`Case`]: an invalid request and its expected response.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::client::{RawResponse, exchange};

use super::request::Request;

/// A row of the table.
#[derive(Debug, Clone)]
pub(crate) struct Case {
    /// Describes what is wrong with the request.
    pub(crate) name: String,
    pub(crate) request: Request,
    pub(crate) expected: Expected,
}

/// The expected response.
#[derive(Debug, Clone)]
pub(crate) enum Expected {
    /// A JSON error with this status, `error_code`, message fragment and `retriable` flag.
    Error {
        status: u16,
        error_code: u64,
        fragment: &'static str,
        retriable: Option<bool>,
    },
    /// A retriable write error which guarantees that nothing was written.
    RejectedWrite {
        status: u16,
        error_code: u64,
        fragment: &'static str,
    },
    /// An HTTP-level rejection: one of these statuses, or a closed connection.
    Protocol(&'static [u16]),
}

impl Case {
    /// Expects a non-retriable error. The flag is not checked for unknown topics and partitions,
    /// which may exist later.
    pub(crate) fn rejected(
        name: &str,
        request: Request,
        (status, error_code): (u16, u64),
        fragment: &'static str,
    ) -> Self {
        let retriable = (!matches!(error_code, 40401..=40403)).then_some(false);
        let expected = Expected::Error {
            status,
            error_code,
            fragment,
            retriable,
        };
        Self {
            name: name.to_owned(),
            request,
            expected,
        }
    }

    /// Expects a retriable error.
    pub(crate) fn retriable_error(
        name: &str,
        request: Request,
        (status, error_code): (u16, u64),
        fragment: &'static str,
    ) -> Self {
        let expected = Expected::Error {
            status,
            error_code,
            fragment,
            retriable: Some(true),
        };
        Self {
            name: name.to_owned(),
            request,
            expected,
        }
    }

    /// Expects a retriable error which guarantees that nothing was written.
    pub(crate) fn rejected_write(
        name: &str,
        request: Request,
        (status, error_code): (u16, u64),
        fragment: &'static str,
    ) -> Self {
        let expected = Expected::RejectedWrite {
            status,
            error_code,
            fragment,
        };
        Self {
            name: name.to_owned(),
            request,
            expected,
        }
    }

    /// Expects a rejection by the HTTP layer.
    pub(crate) fn protocol(name: &str, request: Request, statuses: &'static [u16]) -> Self {
        Self {
            name: name.to_owned(),
            request,
            expected: Expected::Protocol(statuses),
        }
    }

    /// Sends the request and checks the response against the expected one.
    pub(crate) async fn run(&self, address: &str) -> Result<()> {
        let pieces: Vec<&[u8]> = self.request.pieces.iter().map(Vec::as_slice).collect();
        let response = exchange(address, &pieces).await?;
        self.compare(&response)
            .with_context(|| format!("the response was {response:?}"))
    }

    fn compare(&self, response: &RawResponse) -> Result<()> {
        match &self.expected {
            Expected::Error {
                status,
                error_code,
                fragment,
                retriable,
            } => compare_error(response, *status, *error_code, fragment, *retriable),
            Expected::RejectedWrite {
                status,
                error_code,
                fragment,
            } => {
                compare_error(response, *status, *error_code, fragment, Some(true))?;
                let outcome = response
                    .body
                    .pointer("/details/outcome")
                    .and_then(Value::as_str);
                ensure!(
                    outcome == Some("nothing-written"),
                    "expected details.outcome"
                );
                Ok(())
            }
            Expected::Protocol(statuses) => {
                let fits = response
                    .status
                    .is_none_or(|status| statuses.contains(&status));
                ensure!(fits, "expected one of {statuses:?}, or a closed connection");
                Ok(())
            }
        }
    }
}

fn compare_error(
    response: &RawResponse,
    status: u16,
    error_code: u64,
    fragment: &str,
    retriable: Option<bool>,
) -> Result<()> {
    ensure!(response.status == Some(status), "expected status {status}");
    let field = |name: &str| response.body.get(name);
    let code = field("error_code").and_then(Value::as_u64);
    ensure!(code == Some(error_code), "expected error_code {error_code}");
    let message = field("message")
        .and_then(Value::as_str)
        .context("no message")?;
    let has_fragment = message.to_lowercase().contains(&fragment.to_lowercase());
    ensure!(has_fragment, "expected a message with '{fragment}'");
    let is_retriable = field("retriable")
        .and_then(Value::as_bool)
        .context("no retriable")?;
    let fits = retriable.is_none_or(|expected| is_retriable == expected);
    ensure!(fits, "expected retriable {retriable:?}");
    Ok(())
}
