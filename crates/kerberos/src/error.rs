//! [`KerberosError`]: why a login failed, in terms of what the operator must correct.

use std::fmt;

/// The library numbers the errors of RFC 4120, section 7.5.9, from this value on.
const FIRST_ERROR_CODE: i32 = -1_765_328_384;
/// The longest detail that an error keeps.
const DETAIL_CHARS_MAX: usize = 500;

/// The cause of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The library is not installed, or lacks a function.
    Library,
    /// The keytab cannot be read, or has no key for the principal.
    UnusableKeytab,
    /// No key of the server's principal decrypts the client's ticket.
    TicketMismatch,
    /// The KDC does not know the client's principal, or has another key for it.
    KeyRejected,
    /// The KDC does not know the server's principal.
    UnknownService,
    /// No KDC of the realm responds.
    KdcUnreachable,
    /// Two clocks differ by more than `clockskew` in krb5.conf.
    ClockSkew,
    /// The ticket has expired by the server's clock.
    TicketExpired,
    /// The server has seen this authenticator before. A client may try again with a new one.
    Replay,
    /// A message is malformed, or the library reports any other error.
    Other,
}

impl ErrorKind {
    /// Classifies the minor status of a call.
    pub(crate) fn from_minor_status(status: u32) -> Self {
        match status.cast_signed().wrapping_sub(FIRST_ERROR_CODE) {
            // C_PRINCIPAL_UNKNOWN and PREAUTH_FAILED.
            6 | 24 => Self::KeyRejected,
            // S_PRINCIPAL_UNKNOWN.
            7 => Self::UnknownService,
            // BAD_INTEGRITY, NOT_US, BADKEYVER, NOKEY, WRONG_PRINC, KT_NOTFOUND and KT_KVNONOTFOUND.
            31 | 35 | 44 | 45 | 144 | 181 | 230 => Self::TicketMismatch,
            // TKT_EXPIRED.
            32 => Self::TicketExpired,
            // TKT_NYV, which a server whose clock is behind reports first, SKEW and KDCREP_SKEW.
            33 | 37 | 148 => Self::ClockSkew,
            // REPEAT.
            34 => Self::Replay,
            // REALM_UNKNOWN, KDC_UNREACH and REALM_CANT_RESOLVE.
            154 | 156 | 220 => Self::KdcUnreachable,
            _ => Self::Other,
        }
    }

    /// Returns the cause and the remedy. The text names no file or principal, so a client may see it.
    pub const fn summary(self) -> &'static str {
        match self {
            Self::Library => {
                "cannot load MIT's Kerberos library; install the package libgssapi-krb5-2, or \
                 krb5-libs on Red Hat"
            }
            Self::UnusableKeytab => {
                "the server's keytab is unreadable, or has no key for its Kerberos principal"
            }
            Self::TicketMismatch => {
                "the server's keytab has no key for the Kerberos ticket; the keytab or the ticket is \
                 out of date, or the client uses another service name or host name"
            }
            Self::KeyRejected => {
                "the KDC does not accept the key in the keytab; export a current keytab for the \
                 principal"
            }
            Self::UnknownService => {
                "the KDC has no principal for the server; its host name must be the one in its \
                 Kerberos principal"
            }
            Self::KdcUnreachable => "no KDC responds; check the realm's entry in krb5.conf",
            Self::ClockSkew => {
                "the clock skew is too great for Kerberos; synchronise the clocks of the client, \
                 the server and the KDC"
            }
            Self::TicketExpired => {
                "the Kerberos ticket has expired; renew it, or synchronise the clocks of the server \
                 and the KDC"
            }
            Self::Replay => "the Kerberos request is a replay of an earlier one",
            Self::Other => "the Kerberos exchange failed",
        }
    }
}

/// A failure with its details, which are meant for the log because they name files and principals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KerberosError {
    pub(crate) kind: ErrorKind,
    detail: String,
}

impl KerberosError {
    pub(crate) fn new(kind: ErrorKind, detail: impl fmt::Display) -> Self {
        // The library quotes names from tickets that it could not verify.
        let detail = detail.to_string().replace(char::is_control, " ");
        let detail = detail.chars().take(DETAIL_CHARS_MAX).collect();
        Self { kind, detail }
    }

    /// Returns the cause.
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }

    pub(crate) fn detail(&self) -> &str {
        &self.detail
    }
}

impl fmt::Display for KerberosError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.kind.summary(), self.detail)
    }
}

impl std::error::Error for KerberosError {}
