//! Gives the client listeners that the operator did not declare the logins of those that the operator did, so
//! that they admit nobody else (ADR 0076).

use trimaran_broker_ops::security::authentication::{AuthenticationConfig, HttpScheme};
use trimaran_security::SecurityProtocol;
use trimaran_security::sasl::SaslMechanism;
use trimaran_security::users::ScramMechanism;

use super::{ClientListenerConfig, ListenersConfig};

impl ListenersConfig {
    /// Protects the undeclared listeners, if every declared one needs a login. `is_http_declared` says whether
    /// the operator has set the address or the `http.authentication` of the first HTTP listener.
    pub fn protect_undeclared(&mut self, is_http_declared: bool) {
        let is_http_declared = is_http_declared || self.http.protocol != SecurityProtocol::Http;
        let is_kafka_declared =
            !self.kafka.addresses.is_default || self.kafka.protocol != SecurityProtocol::Plaintext;
        let first = [
            (&self.http, is_http_declared),
            (&self.kafka, is_kafka_declared),
        ];
        let first = (first.into_iter())
            .filter_map(|(listener, is_declared)| is_declared.then_some(listener));
        let declared: Vec<_> = first.chain(&self.others).collect();
        let needs_login = |it: &&ClientListenerConfig| {
            it.security.authenticates() && !it.security.allows_plaintext()
        };
        if declared.is_empty() || !declared.iter().all(needs_login) {
            return;
        }
        let mut logins = combined_logins(&declared);
        let has_passwords = !logins.password_mechanisms.is_empty();
        let has_tokens = logins.tokens.is_some();
        if !is_http_declared {
            logins
                .http_schemes
                .extend(has_passwords.then_some(HttpScheme::Basic));
            logins
                .http_schemes
                .extend(has_tokens.then_some(HttpScheme::Bearer));
            self.http.security.authentication = logins;
        } else if !is_kafka_declared {
            let scram = logins.password_mechanisms.iter().copied();
            logins.sasl_mechanisms = scram.map(SaslMechanism::Scram).collect();
            logins
                .sasl_mechanisms
                .extend(has_tokens.then_some(SaslMechanism::OAuthBearer));
            logins.idle_timeout = self.kafka.security.authentication.idle_timeout;
            self.kafka.protocol = SecurityProtocol::SaslPlaintext;
            self.kafka.security.authentication = logins;
        }
    }
}

/// Returns the credentials of `listeners` that work without TLS.
fn combined_logins(listeners: &[&ClientListenerConfig]) -> AuthenticationConfig {
    let mut combined = AuthenticationConfig {
        is_inherited: true,
        ..AuthenticationConfig::default()
    };
    let mut unaccepted = ScramMechanism::ALL.to_vec();
    // A password or a token alone does not suffice where a certificate is required too.
    for listener in listeners
        .iter()
        .filter(|it| !it.security.requires_certificate())
    {
        let config = &listener.security.authentication;
        let has_plain = config.sasl_mechanisms.contains(&SaslMechanism::Plain);
        // A user may have replaced only the credential that the declared listeners accept.
        unaccepted.retain(|mechanism| {
            !has_plain
                && !config.http_schemes.contains(&HttpScheme::Basic)
                && !config
                    .sasl_mechanisms
                    .contains(&SaslMechanism::Scram(*mechanism))
        });
        if has_plain {
            combined.plain_users.extend(config.plain_users.clone());
        }
        if combined.tokens.is_none() {
            combined.tokens.clone_from(&config.tokens);
        }
    }
    combined
        .password_mechanisms
        .retain(|mechanism| !unaccepted.contains(mechanism));
    combined
}

impl ClientListenerConfig {
    /// Says what an undeclared listener demands and how to change that, if it has inherited its logins.
    pub fn describe_inherited_logins(&self) -> Option<String> {
        let effect = match (self.security.authenticates(), self.protocol.is_http()) {
            (true, _) => "needs one of their logins too",
            (false, true) => "serves only health checks",
            (false, false) => "admits no client",
        };
        let remedy = match self.protocol.is_http() {
            true => {
                "declare an HTTPS listener in 'listeners' to choose its logins, or set http.authentication=none to open it"
            }
            false => {
                "declare a SASL_SSL listener in 'listeners' to choose its logins, or a PLAINTEXT listener to open it"
            }
        };
        (self.security.authentication.is_inherited).then(|| {
            format!(
                "every declared listener needs a login, so the undeclared listener {} {effect}; {remedy}",
                self.name
            )
        })
    }
}
