//! [`AuthorizationConfig`]: the settings of the authoriser, the first administrator, delegation tokens and
//! the audit log.

use std::collections::BTreeSet;

use trimaran_broker_ops::security::AuthorizerMode;
use trimaran_broker_ops::security::bootstrap::BootstrapAdmin;
use trimaran_broker_ops::security::delegation_tokens::DelegationTokenConfig;
use trimaran_broker_ops::security::tokens;
use trimaran_config::{ConfigError, Settings};
use trimaran_logging::AuditDestination;
use trimaran_security::acl::AclPolicy;
use trimaran_security::delegation::DelegationKey;
use trimaran_security::{Principal, Secret};

use super::{ListenersConfig, UnusedSettings};

const MODE: &str = "authorizer.mode";
const CLASS: &str = "authorizer.class.name";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const ADMIN_USER: &str = "bootstrap.admin.user";
const ADMIN_PASSWORD: &str = "bootstrap.admin.password";
const ADMIN_PASSWORD_FILE: &str = "bootstrap.admin.password.file";
const ADMIN_NAME_BYTES_MAX: usize = 255;

/// The settings that determine what clients may do, and where that is recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuthorizationConfig {
    /// `authorizer.mode`: the default is `enforce` if a client listener authenticates or
    /// `authorizer.class.name` is set, and `off` otherwise.
    pub mode: AuthorizerMode,
    /// Whether a cluster that was founded without an authoriser turns `mode` off.
    pub follows_cluster: bool,
    /// `super.users`, with the first administrator added, and `allow.everyone.if.no.acl.found`.
    pub policy: AclPolicy,
    /// `bootstrap.admin.*`: the first administrator.
    pub bootstrap_admin: Option<BootstrapAdmin>,
    /// `delegation.token.*`: the key and the lifetimes of delegation tokens.
    pub delegation_tokens: DelegationTokenConfig,
    /// `scoped.token.max.lifetime.ms`: by default, the bound depends on the issuer's login.
    pub scoped_token_lifetime_ms_max: Option<u64>,
    /// `audit.log`: the default is `stdout` if the broker authenticates or authorises anything, and
    /// `off` otherwise.
    pub audit_log: AuditDestination,
}

impl AuthorizationConfig {
    /// Returns whether requests that no ACL allows are denied.
    pub fn is_enforced(&self) -> bool {
        self.mode == AuthorizerMode::Enforce
    }

    pub(super) fn from_settings(
        settings: &Settings,
        listeners: &ListenersConfig,
        unused: &mut UnusedSettings,
    ) -> Result<Self, ConfigError> {
        let authenticates_clients = listeners.clients().any(|it| it.security.authenticates());
        let authenticates_nodes = listeners.node_security.tls.is_some();
        let mode = authorizer_mode(settings, authenticates_clients)?;
        let mut policy = AclPolicy {
            super_users: super_users(settings)?,
            allow_if_no_acl: settings.or(ALLOW_EVERYONE, false)?,
        };
        if mode == AuthorizerMode::Off && settings.peek(MODE).is_none() {
            // The inter-node listener admits the certificates of super users in every mode.
            let has_unused_super_users = !policy.super_users.is_empty() && !authenticates_nodes;
            let keys = [
                (SUPER_USERS, has_unused_super_users),
                (ALLOW_EVERYONE, policy.allow_if_no_acl),
            ];
            for (key, _) in keys.into_iter().filter(|(_, is_unused)| *is_unused) {
                let cause = format!(
                    "ACLs are off, because no listener authenticates clients; add such a \
                     listener, set {MODE}, or remove this key"
                );
                let key = key.to_owned();
                unused.add(settings, ConfigError::Unusable { key, cause })?;
            }
        }
        let bootstrap_admin = bootstrap_admin(settings)?;
        let admin = bootstrap_admin
            .as_ref()
            .map(|admin| Principal::user(&admin.user));
        policy.super_users.extend(admin);
        let has_events =
            authenticates_clients || authenticates_nodes || mode != AuthorizerMode::Off;
        let audit_default = match has_events {
            true => AuditDestination::Stdout,
            false => AuditDestination::Off,
        };
        Ok(Self {
            mode,
            follows_cluster: false,
            policy,
            bootstrap_admin,
            delegation_tokens: delegation_tokens(settings)?,
            scoped_token_lifetime_ms_max: settings.optional_bounded(
                tokens::LIFETIME_SETTING,
                1,
                tokens::LIFETIME_MS_MAX,
            )?,
            audit_log: settings.or("audit.log", audit_default)?,
        })
    }
}

fn delegation_tokens(settings: &Settings) -> Result<DelegationTokenConfig, ConfigError> {
    let defaults = DelegationTokenConfig::default();
    let millis = |key, default| settings.bounded(key, default, 1, i64::MAX.unsigned_abs());
    // Kafka ignores the whitespace around the key.
    let key = settings.secret("delegation.token.secret.key");
    let key = key.as_deref().map(str::trim).filter(|key| !key.is_empty());
    Ok(DelegationTokenConfig {
        key: key.map(|key| DelegationKey(Secret::new(key))),
        lifetime_ms_max: millis("delegation.token.max.lifetime.ms", defaults.lifetime_ms_max)?,
        renew_period_ms_max: millis(
            "delegation.token.expiry.time.ms",
            defaults.renew_period_ms_max,
        )?,
        check_interval_ms: millis(
            "delegation.token.expiry.check.interval.ms",
            defaults.check_interval_ms,
        )?,
    })
}

fn authorizer_mode(
    settings: &Settings,
    authenticates: bool,
) -> Result<AuthorizerMode, ConfigError> {
    let class: Option<String> = settings.optional(CLASS)?;
    let default = match authenticates || class.is_some() {
        true => AuthorizerMode::Enforce,
        false => AuthorizerMode::Off,
    };
    match (settings.or(MODE, default)?, class) {
        (_, Some(class)) if class != STANDARD_AUTHORIZER => {
            let cause = format!(
                "Java classes cannot be loaded; the built-in authoriser behaves as \
                 {STANDARD_AUTHORIZER}, and {MODE} = enforce turns it on"
            );
            Err(ConfigError::invalid(CLASS, &class, cause))
        }
        (AuthorizerMode::Off, Some(_)) => {
            let cause = format!("{CLASS} turns ACLs on; remove one of the two keys");
            Err(ConfigError::invalid(MODE, "off", cause))
        }
        (mode, _) => Ok(mode),
    }
}

/// Reads `super.users`. Kafka separates the principals with semicolons, because certificate subjects
/// contain commas. The elements of a TOML array arrive separated by commas.
fn super_users(settings: &Settings) -> Result<BTreeSet<Principal>, ConfigError> {
    let text: String = settings.optional(SUPER_USERS)?.unwrap_or_default();
    let text = text
        .replace(",User:", ";User:")
        .replace(", User:", ";User:");
    let entries = text.split(';').map(str::trim).filter(|it| !it.is_empty());
    let parse = |entry: &str| {
        let name = entry.strip_prefix("User:").filter(|name| !name.is_empty());
        let cause = "expected principals of the type User, such as User:alice;User:CN=bob";
        name.map(Principal::user)
            .ok_or_else(|| ConfigError::invalid(SUPER_USERS, entry, cause))
    };
    entries.map(parse).collect()
}

fn bootstrap_admin(settings: &Settings) -> Result<Option<BootstrapAdmin>, ConfigError> {
    let missing = |key: &str, purpose: String| ConfigError::Missing {
        key: key.to_owned(),
        purpose,
    };
    let file: Option<String> = settings.optional(ADMIN_PASSWORD_FILE)?;
    let password = match (settings.secret(ADMIN_PASSWORD), file) {
        (Some(_), Some(path)) => {
            let cause = format!("{ADMIN_PASSWORD} is set too; keep one of them");
            return Err(ConfigError::invalid(ADMIN_PASSWORD_FILE, &path, cause));
        }
        (None, Some(path)) => Some(read_password_file(&path)?),
        (password, None) => password.map(Secret::new),
    };
    match (settings.optional::<String>(ADMIN_USER)?, password) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(missing(
            ADMIN_USER,
            "set it to the name of the administrator whose password is configured".to_owned(),
        )),
        (Some(_), None) => Err(missing(
            ADMIN_PASSWORD_FILE,
            format!("set it to a file with the administrator's password, or set {ADMIN_PASSWORD}"),
        )),
        (Some(user), Some(password)) => {
            check_admin_name(&user)
                .map_err(|cause| ConfigError::invalid(ADMIN_USER, &user, cause))?;
            Ok(Some(BootstrapAdmin { user, password }))
        }
    }
}

fn check_admin_name(name: &str) -> Result<(), String> {
    if Principal::user(name).is_anonymous() {
        Err("this is the name of all clients that have not logged in; choose another".to_owned())
    } else if name.starts_with("User:") {
        Err("write the user's name without 'User:'".to_owned())
    } else if !(1..=ADMIN_NAME_BYTES_MAX).contains(&name.len()) || name.contains(char::is_control) {
        Err(format!(
            "expected 1 to {ADMIN_NAME_BYTES_MAX} bytes without control characters"
        ))
    } else {
        Ok(())
    }
}

/// Reads a password, without the byte-order mark and the final line ending that editors add.
fn read_password_file(path: &str) -> Result<Secret, ConfigError> {
    let invalid = |cause: &str| ConfigError::invalid(ADMIN_PASSWORD_FILE, path, cause);
    let text = std::fs::read_to_string(path).map_err(|error| {
        invalid(&format!(
            "{error}; the broker's user must be able to read this text file"
        ))
    })?;
    let password = text
        .trim_start_matches('\u{feff}')
        .trim_end_matches(['\r', '\n']);
    if password.is_empty() || password.contains(['\r', '\n']) {
        return Err(invalid(
            "the file must contain the password on one line, and nothing else",
        ));
    }
    Ok(Secret::new(password))
}
