//! Verifies the SCRAM proof of a client that logs in with a delegation token.

use std::sync::Arc;
use std::time::Duration;

use trimaran_broker_cluster::wall_clock;
use trimaran_security::delegation::TokenInformation;
use trimaran_security::scram::{ScramError, ScramExchange};
use trimaran_security::users::{ITERATIONS_DEFAULT, ScramCredential};

use super::{ListenerSecurity, Login, LoginContext, LoginError, SaslStep, not_ready};
use crate::security::delegation_tokens::TOKENS_DISABLED;

/// How long a login waits for an unknown token, which another broker may have created a moment ago.
/// Java clients do not retry a failed login.
const UNKNOWN_TOKEN_WAIT: Duration = Duration::from_secs(1);

impl ListenerSecurity {
    /// Verifies the client's final message for the token `id`. The errors reveal whether the token
    /// exists, which is harmless because ids are random.
    pub(super) async fn verify_delegation_token(
        &self,
        logins: &LoginContext,
        id: &str,
        exchange: &ScramExchange,
        message: &[u8],
    ) -> Result<SaslStep, LoginError> {
        let key = logins.security.delegation_tokens.key.as_ref();
        let password = key.ok_or_else(|| invalid(TOKENS_DISABLED))?.password(id);
        let token = find_token(logins, id).await?;

        // The cache saves the hashing of the password. The client's proof is checked afterwards.
        let mechanism = exchange.mechanism();
        let cache_key = self.tokens.cache_key(mechanism.name(), &password);
        let is_current = |login: &Login| {
            login
                .delegation_token()
                .is_some_and(|cached| cached.expires_at == token.expires_at)
        };
        let derive = {
            let id = id.to_owned();
            let token = Arc::clone(&token);
            let salt = exchange.token_salt().to_vec();
            move || {
                let password = password.expose().as_bytes();
                let credential =
                    ScramCredential::from_password(mechanism, password, salt, ITERATIONS_DEFAULT);
                Ok(Login::with_delegation_token(id, &token, credential))
            }
        };
        let login = self.tokens.verify(cache_key, is_current, derive).await?;
        let evidence = login
            .delegation_token()
            .expect("the login has a delegation token");
        match exchange.finish_with(message, &evidence.credential) {
            Ok(_) if token.is_expired(wall_clock::now()) => {
                Err(invalid("the delegation token has expired"))
            }
            Ok(server_final) => Ok(SaslStep::Complete(login, server_final.into_bytes())),
            Err(ScramError::Message(error)) => Err(error.into()),
            Err(ScramError::Credential(_)) => Err(invalid(
                "the password is not the delegation token's HMAC in Base64, or this broker has another \
                 delegation.token.secret.key than the one that created the token",
            )),
        }
    }
}

async fn find_token(logins: &LoginContext, id: &str) -> Result<Arc<TokenInformation>, LoginError> {
    let metadata = logins.metadata.get().ok_or_else(|| not_ready(logins))?;
    let replayed = metadata.wait_until(|image| image.delegation_tokens.get(id).is_some());
    // After a timeout, the token is reported as unknown.
    let _ = tokio::time::timeout(UNKNOWN_TOKEN_WAIT, replayed).await;
    let token = metadata.with_image(|image| image.delegation_tokens.get(id).cloned());
    token.ok_or_else(|| invalid("the delegation token is unknown, revoked or expired"))
}

fn invalid(cause: &str) -> LoginError {
    LoginError::Invalid(cause.to_owned())
}
