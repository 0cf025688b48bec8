//! [`Failure`]: the error of a command, with its exit code and a suggested next step.

use std::process::ExitCode;

use serde_json::json;
use trimaran_api::client::CallError;
use trimaran_api::{ApiError, ErrorBody};
use trimaran_types::KafkaError;

use crate::connection::{NOT_AUTHORIZED, RequestError};
use crate::output::OutputFormat;

/// The result of a command or of one of its steps.
pub(crate) type Result<T = (), E = Failure> = std::result::Result<T, E>;

/// The reason why a command did not succeed.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Failure(Box<Inner>);

#[derive(Debug, Clone, PartialEq)]
struct Inner {
    kind: Kind,
    message: String,
    try_next: Option<String>,
    body: Option<ErrorBody>,
    /// Further paragraphs for a person. The JSON form omits them.
    note: Option<String>,
    /// Overrides the default exit code of `kind`.
    exit_code: Option<u8>,
    /// Whether the user must change the TLS options, the login or the permissions.
    is_permanent: bool,
    /// Whether the same request may succeed later, without any change by the user.
    is_transient: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Failed,
    Usage,
    OutputClosed,
    Interrupted,
    /// The command has already printed its result and only needs to exit with this code.
    Verdict(u8),
}

impl Failure {
    /// Creates a run-time failure (exit code 1).
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::new(Kind::Failed, message.into())
    }

    /// Creates a usage error (exit code 2).
    pub(crate) fn usage(message: impl Into<String>) -> Self {
        Self::new(Kind::Usage, message.into())
    }

    /// Signals that the reader closed standard output, as `| head` does. The command exits
    /// successfully.
    pub(crate) fn output_closed() -> Self {
        Self::new(Kind::OutputClosed, String::new())
    }

    /// Signals that the user interrupted the command.
    pub(crate) fn interrupted(message: impl Into<String>) -> Self {
        Self::new(Kind::Interrupted, message.into())
    }

    /// Signals that a check completed and that its result maps to this exit code.
    pub(crate) fn verdict(code: u8) -> Self {
        Self::new(Kind::Verdict(code), String::new())
    }

    /// Overrides the exit code.
    pub(crate) fn with_exit_code(mut self, code: u8) -> Self {
        self.0.exit_code = Some(code);
        self
    }

    fn new(kind: Kind, message: String) -> Self {
        Self(Box::new(Inner {
            kind,
            message,
            try_next: None,
            body: None,
            note: None,
            exit_code: None,
            is_permanent: false,
            is_transient: false,
        }))
    }

    /// Adds a suggested command for the user to try next.
    pub(crate) fn try_next(mut self, command: impl Into<String>) -> Self {
        self.0.try_next = Some(command.into());
        self
    }

    /// Puts `context` before the message.
    pub(crate) fn with_context(mut self, context: &str) -> Self {
        self.0.message = format!("{context}: {}", self.0.message);
        self
    }

    /// Marks a failure that may end without any change by the user.
    pub(crate) fn transient(mut self) -> Self {
        self.0.is_transient = true;
        self
    }

    /// Marks a failure that TLS, the login or a permission has caused.
    pub(crate) fn permanent(mut self) -> Self {
        self.0.is_permanent = true;
        self
    }

    /// Adds paragraphs that follow the error in its text form.
    pub(crate) fn with_note(mut self, note: impl Into<String>) -> Self {
        self.0.note = Some(note.into());
        self
    }

    /// Converts a failed request and adds a suitable hint.
    fn from_call_error(error: &CallError) -> Self {
        match error {
            CallError::Unreachable { .. } => Self::failed(error.to_string()).try_next(
                "trimaran dev   (starts a cluster here), or name a running broker: --server http://HOST:PORT",
            ),
            CallError::TimedOut { .. } | CallError::Broken { .. } => {
                Self::failed(format!("{error}; the request may or may not have been applied"))
                    .try_next("trimaran broker list   (shows live brokers), then check the result \
                         before retrying")
            }
            CallError::Refused(api_error) => Self::from_api_error(api_error),
            CallError::Unreadable { .. } => Self::failed(error.to_string())
                .try_next("check that --server names the client listener of a Trimaran broker"),
        }
    }

    /// Converts a failed read. Reads have no side effects, so the message does not warn about an
    /// unknown outcome.
    pub(crate) fn from_read_error(error: &RequestError) -> Self {
        match &error.cause {
            CallError::TimedOut { .. } | CallError::Broken { .. } => {
                Self::failed(error.cause.to_string())
                    .try_next("trimaran health")
                    .transient()
            }
            _ => error.clone().into(),
        }
    }

    /// Converts an error response and adds a suitable hint.
    pub(crate) fn from_api_error(api_error: &ApiError) -> Self {
        let body = api_error.body.as_ref();
        let mut failure = Self::failed(body.message.clone());
        failure.0.try_next = hint(body).map(ToOwned::to_owned);
        failure.0.body = Some(body.clone());
        failure
    }

    /// Returns whether the cluster responded with an error.
    pub(crate) fn is_api_error(&self) -> bool {
        self.0.body.is_some()
    }

    /// Returns the REST error code, if the server responded with an error.
    pub(crate) fn error_code(&self) -> Option<u32> {
        self.0.body.as_ref().map(|body| body.error_code)
    }

    /// Returns whether TLS, the login or a permission is the cause, so that waiting cannot help.
    pub(crate) fn is_permanent(&self) -> bool {
        self.0.is_permanent
    }

    /// Returns whether the same request may succeed later, without any change by the user.
    pub(crate) fn is_transient(&self) -> bool {
        self.0.is_transient
    }

    /// Returns whether the caller lacks a permission.
    pub(crate) fn is_not_authorized(&self) -> bool {
        let body = self.0.body.as_ref();
        body.is_some_and(|body| body.error_code == NOT_AUTHORIZED)
    }

    /// Returns whether the cluster responded with this Kafka error.
    pub(crate) fn has_kafka_error(&self, error: KafkaError) -> bool {
        self.0
            .body
            .as_ref()
            .is_some_and(|body| body.kafka_error == Some(error))
    }

    /// Returns the error message without the hint.
    pub(crate) fn message(&self) -> &str {
        &self.0.message
    }

    /// Returns 1 for a failure, 2 for a usage error, 0 if the output was closed, and 130 after an
    /// interrupt (128 plus SIGINT, as in shells).
    pub(crate) fn exit_code(&self) -> ExitCode {
        if let Some(code) = self.0.exit_code {
            return ExitCode::from(code);
        }
        match self.0.kind {
            Kind::Verdict(code) => ExitCode::from(code),
            Kind::Failed => ExitCode::from(1),
            Kind::Usage => ExitCode::from(2),
            Kind::OutputClosed => ExitCode::SUCCESS,
            Kind::Interrupted => ExitCode::from(130),
        }
    }

    /// Writes the failure to standard error as text or as one JSON object.
    pub(crate) fn report(&self, format: OutputFormat) {
        use std::io::Write as _;
        if matches!(self.0.kind, Kind::OutputClosed | Kind::Verdict(_)) {
            return;
        }
        let text = match format {
            OutputFormat::Table => self.text(),
            OutputFormat::Json => self.json().to_string(),
        };
        // A failure to write to standard error cannot be reported anywhere.
        let _ = writeln!(std::io::stderr(), "{text}");
    }

    /// Returns the text form of the failure.
    pub(crate) fn text(&self) -> String {
        let mut text = format!("error: {}", self.0.message);
        if let Some(body) = &self.0.body {
            let name = body
                .kafka_error
                .map(|error| format!(" {error}"))
                .unwrap_or_default();
            text.push_str(&format!("\n code: {}{name}", body.error_code));
        }
        if let Some(command) = &self.0.try_next {
            text.push_str(&format!("\n  try: {command}"));
        }
        if let Some(note) = &self.0.note {
            text.push_str(&format!("\n\n{note}"));
        }
        text
    }

    fn json(&self) -> serde_json::Value {
        let body = self.0.body.as_ref();
        json!({ "error": {
            "message": self.0.message,
            "error_code": body.map(|body| body.error_code),
            "kafka_error": body.and_then(|body| body.kafka_error),
            "retriable": body.is_some_and(|body| body.retriable),
            "details": body.and_then(|body| body.details.clone()),
            "try": self.0.try_next,
        }})
    }
}

impl From<RequestError> for Failure {
    fn from(error: RequestError) -> Self {
        let mut failure = Self::from_call_error(&error.cause);
        failure.0.is_transient = error.is_transient();
        failure.0.is_permanent = error.remedy.is_some();
        failure.0.try_next = error.remedy.or(failure.0.try_next.take());
        failure
    }
}

/// The REST error code for an unknown partition of an existing topic.
const UNKNOWN_PARTITION: u32 = 40402;

/// Returns a suggested next step for an error response, usually a command to paste or adapt.
fn hint(body: &ErrorBody) -> Option<&'static str> {
    use KafkaError as E;
    match body.kafka_error {
        Some(E::UnknownTopicOrPartition) if body.error_code == UNKNOWN_PARTITION => {
            Some("trimaran topic describe TOPIC   (lists its partitions)")
        }
        Some(E::UnknownTopicOrPartition | E::UnknownTopicId) => Some("trimaran topic list"),
        Some(E::TopicAlreadyExists) => Some("trimaran topic describe TOPIC   (or another name)"),
        Some(E::InvalidReplicationFactor | E::InvalidReplicaAssignment) => {
            Some("trimaran broker list   (shows live brokers)")
        }
        Some(E::NotController | E::RequestTimedOut) => Some("trimaran quorum"),
        Some(
            E::LeaderNotAvailable
            | E::NotLeaderOrFollower
            | E::NotEnoughReplicas
            | E::NotEnoughReplicasAfterAppend,
        ) => Some("trimaran topic describe TOPIC   (leaders, in-sync replicas, and why)"),
        Some(E::BrokerNotAvailable) => Some("trimaran broker list"),
        Some(E::OffsetOutOfRange) => Some("--from earliest"),
        Some(E::GroupIdNotFound) => Some("trimaran group list"),
        Some(E::NonEmptyGroup) => {
            Some("trimaran group members GROUP   (these members must leave first)")
        }
        _ if body.retriable => Some("the same command again in a moment"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_error_shows_its_code_and_a_hint() {
        let api_error = ApiError::kafka(E::UnknownTopicOrPartition, "topic 'order' does not exist");
        let failure = Failure::from_api_error(&api_error);
        assert_eq!(
            failure.text(),
            "error: topic 'order' does not exist\n code: 40403 UNKNOWN_TOPIC_OR_PARTITION\n  \
             try: trimaran topic list"
        );
        assert_eq!(failure.json()["error"]["error_code"], 40403);
        assert!(failure.has_kafka_error(E::UnknownTopicOrPartition));
    }
    use KafkaError as E;

    #[test]
    fn unreachable_error_suggests_starting_a_cluster() {
        let error = CallError::Unreachable {
            address: "h:1".to_owned(),
            cause: "refused".to_owned(),
        };
        let text = Failure::from_call_error(&error).text();
        assert!(
            text.contains("cannot reach h:1") && text.contains("try: trimaran dev"),
            "{text}"
        );
    }

    #[test]
    fn only_mutations_warn_about_an_unknown_outcome() {
        let address = "h:1".to_owned();
        let error = CallError::TimedOut { address };
        assert!(
            Failure::from_call_error(&error)
                .text()
                .contains("may or may not have been applied")
        );
        let read = Failure::from_read_error(&error.into()).text();
        assert!(!read.contains("applied") && read.contains("h:1"), "{read}");
    }

    #[test]
    fn note_appears_only_in_the_text_form() {
        let plain = Failure::failed("x");
        let noted = plain.clone().with_note("more");
        assert_eq!(noted.text(), "error: x\n\nmore");
        assert_eq!(noted.json(), plain.json());
    }

    #[test]
    fn exit_codes_are_stable() {
        assert_eq!(Failure::failed("x").exit_code(), ExitCode::from(1));
        assert_eq!(Failure::usage("x").exit_code(), ExitCode::from(2));
        assert_eq!(Failure::output_closed().exit_code(), ExitCode::SUCCESS);
        assert_eq!(Failure::interrupted("x").exit_code(), ExitCode::from(130));
    }
}
