//! [`RequestError`]: a failed request, with what the connection knows about waiting and remedies.

use std::time::Duration;

use reqwest::StatusCode;
use trimaran_api::client::{CallError, TlsFailure};

use super::{Login, ServerAddress, Target};

/// The REST error code for an operation that the ACLs deny.
pub(crate) const NOT_AUTHORIZED: u32 = 40301;
/// The phrase that identifies a controller's denial. Controllers have neither logins nor ACLs.
const CERTIFICATE_DENIAL: &str = "but the caller presented";
const CERTIFICATE_REMEDY: &str = "--server with a broker, or --cert-file FILE with a certificate \
     whose principal is in this controller's super.users";

/// A failed request.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RequestError {
    pub(crate) cause: CallError,
    /// How long the server asked the client to wait, in a 429 response for an exceeded quota.
    pub(crate) retry_after: Option<Duration>,
    /// What the user must change if TLS, the login or a permission is the cause. No retry can
    /// succeed without that change.
    pub(crate) remedy: Option<String>,
}

impl From<CallError> for RequestError {
    fn from(cause: CallError) -> Self {
        Self {
            cause,
            retry_after: None,
            remedy: None,
        }
    }
}

impl RequestError {
    /// Creates the error for a failed TLS handshake with `server`.
    pub(super) fn tls(server: &ServerAddress, failure: &TlsFailure) -> Self {
        let remedy = match failure {
            TlsFailure::Untrusted => {
                "--ca-file FILE with the certificate of the cluster's CA (ca.pem)".to_owned()
            }
            TlsFailure::WrongHost(_) => format!(
                "a host name that the certificate lists, or a certificate that also lists this \
                 one: trimaran certs create-node NODE --force --host {},OTHER_HOSTS",
                server.host()
            ),
            TlsFailure::Expired => "check this machine's clock, or renew the certificate: \
                 trimaran certs create-node NODE --force"
                .to_owned(),
            TlsFailure::NotTls => format!("--server http://{}", server.authority()),
            TlsFailure::CertificateRequired | TlsFailure::CertificateRejected(_) => {
                "--cert-file FILE with a valid certificate from the cluster's CA: trimaran certs \
                 create-client NAME"
                    .to_owned()
            }
            TlsFailure::Other(_) => "check the server's log and its ssl.* settings".to_owned(),
        };
        Self::handshake(server, failure.to_string(), remedy)
    }

    /// Creates the error for a plaintext request to a server that accepts only TLS.
    pub(super) fn tls_required(server: &ServerAddress) -> Self {
        let remedy = format!(
            "--server https://{} (with --ca-file FILE for a private CA)",
            server.authority()
        );
        Self::handshake(server, "it accepts only TLS".to_owned(), remedy)
    }

    /// Creates the error for a request to a Kafka listener.
    pub(super) fn kafka_listener(server: &ServerAddress) -> Self {
        let remedy = format!(
            "the broker's HTTP listener, by default: --server {}:8082",
            server.authority().rsplit_once(':').unwrap_or_default().0
        );
        Self::handshake(
            server,
            "it serves the Kafka protocol, but this command uses HTTP".to_owned(),
            remedy,
        )
    }

    fn handshake(server: &ServerAddress, cause: String, remedy: String) -> Self {
        let address = server.url();
        Self {
            cause: CallError::Unreachable { address, cause },
            retry_after: None,
            remedy: Some(remedy),
        }
    }

    /// Adds the remedy if the server has rejected the credentials of `target`, or their
    /// permissions.
    pub(super) fn with_access_remedy(mut self, target: &Target) -> Self {
        if let CallError::Refused(error) = &self.cause {
            if error.body.message.contains(CERTIFICATE_DENIAL) {
                self.remedy = Some(CERTIFICATE_REMEDY.to_owned());
            } else if error.status == StatusCode::UNAUTHORIZED {
                self.remedy = Some(login_remedy(target));
            } else if error.body.error_code == NOT_AUTHORIZED && error.body.kafka_error.is_some() {
                // A rejected `Host` header has the same code, but no Kafka error.
                self.remedy = Some(permission_remedy(target));
            }
        }
        self
    }

    /// Returns whether the server responded with this status.
    pub(super) fn has_status(&self, status: StatusCode) -> bool {
        matches!(&self.cause, CallError::Refused(error) if error.status == status)
    }

    /// Returns whether the same request may succeed later, without any change by the user.
    pub(crate) fn is_transient(&self) -> bool {
        self.cause.is_retriable() && self.remedy.is_none() && !super::is_not_found(self)
    }

    /// Returns whether the server has not seen the request.
    pub(crate) const fn is_unreachable(&self) -> bool {
        matches!(self.cause, CallError::Unreachable { .. })
    }
}

fn login_remedy(target: &Target) -> String {
    let origin = target.origin.as_ref();
    let origin = origin.map_or_else(String::new, |origin| format!(" in {origin}"));
    match &target.credentials.login {
        Some(Login::Password { user, .. }) => format!(
            "check the password of '{user}'{origin}; an administrator can set a new one: trimaran \
             user password {user}"
        ),
        Some(Login::Token(_)) => format!(
            "replace the token{origin} with one that has not expired and is for this cluster's \
             issuer and audience"
        ),
        None if target.credentials.certificate.is_some() => {
            "--user NAME, or set ssl.client.auth on the listener so that it accepts certificates"
                .to_owned()
        }
        None => "log in with --user NAME, --token-file FILE or --cert-file FILE, or use --profile \
                 NAME"
            .to_owned(),
    }
}

fn permission_remedy(target: &Target) -> String {
    let user = target.credentials.user().unwrap_or("PRINCIPAL");
    format!(
        "trimaran whoami; an administrator can grant the permission: trimaran acl add --principal \
         {user} ..."
    )
}

#[cfg(test)]
mod tests {
    use trimaran_api::ApiError;
    use trimaran_types::KafkaError::{SaslAuthenticationFailed, TopicAuthorizationFailed};

    use super::*;

    #[test]
    fn remedy_depends_on_what_denied_the_request() {
        let remedy = |error: ApiError| {
            let error = RequestError::from(CallError::Refused(error));
            error.with_access_remedy(&Target::default()).remedy
        };
        let controller = "x requires y, but the caller presented no certificate";
        for (error, expected) in [
            (ApiError::new(40101, "x"), "log in with --user"),
            (ApiError::kafka(TopicAuthorizationFailed, "x"), "acl add"),
            (
                ApiError::kafka(SaslAuthenticationFailed, controller),
                "super.users",
            ),
        ] {
            assert!(remedy(error).unwrap().contains(expected), "{expected}");
        }
        assert_eq!(remedy(ApiError::new(40301, "unknown host")), None);
    }
}
