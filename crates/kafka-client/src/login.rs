//! [`Login`]: the SASL settings of a client, and the exchange of each mechanism.

use std::time::Duration;

use trimaran_config::jaas;
use trimaran_kafka_wire::connection::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use trimaran_kafka_wire::connection::sasl_handshake::SaslHandshakeRequest;
use trimaran_security::Secret;
use trimaran_security::sasl::SaslMechanism;
use trimaran_security::scram_login::ScramLogin;
use trimaran_security::users::ScramMechanism;
use trimaran_types::KafkaError;

use crate::token::TokenSource;
use crate::{ClientError, ConfigError, Connection, Properties, check};

const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";

/// A mechanism with its credentials.
pub(crate) enum Login {
    Password {
        /// `None` selects PLAIN.
        scram: Option<ScramMechanism>,
        user: String,
        password: String,
        /// Whether `user` and `password` are the id and the HMAC of a delegation token.
        is_token: bool,
    },
    Bearer {
        tokens: TokenSource,
        /// The SASL extensions, each as `key=value` with its terminator.
        extensions: String,
    },
}

impl Login {
    pub(crate) fn new(
        properties: &Properties,
        jaas_file: Option<&str>,
    ) -> Result<Self, ConfigError> {
        let mechanism = properties.get(MECHANISM).unwrap_or("GSSAPI").parse();
        let mechanism = mechanism.map_err(|error| ConfigError::new(MECHANISM, error))?;
        let options = module_options(properties, jaas_file);
        let scram = match mechanism {
            SaslMechanism::Plain => None,
            SaslMechanism::Scram(scram) => Some(scram),
            SaslMechanism::Gssapi => {
                let cause = "this client cannot log in with GSSAPI, which is the default; use PLAIN, \
                             SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER";
                return Err(ConfigError::new(MECHANISM, cause));
            }
            SaslMechanism::OAuthBearer => {
                let options = options?;
                let extensions = options.0.iter().filter_map(|(key, value)| {
                    Some(format!("{}={value}\x01", key.strip_prefix("extension_")?))
                });
                return Ok(Self::Bearer {
                    tokens: TokenSource::new(properties, &options)?,
                    extensions: extensions.collect(),
                });
            }
        };
        let options = options?;
        let option = |name| {
            let value = options.0.get(name).cloned();
            value.ok_or_else(|| ConfigError::new(JAAS, format!("the option {name} is missing")))
        };
        Ok(Self::Password {
            scram,
            user: option("username")?,
            password: option("password")?,
            is_token: options
                .0
                .get("tokenauth")
                .is_some_and(|value| value.eq_ignore_ascii_case("true")),
        })
    }

    /// Logs in, and returns how long the session lasts, unless it has no limit (KIP-368).
    pub(crate) async fn run(
        &self,
        connection: &mut Connection,
    ) -> Result<Option<Duration>, ClientError> {
        let last = match self {
            Self::Password {
                scram: None,
                user,
                password,
                ..
            } => {
                handshake(connection, SaslMechanism::Plain).await?;
                authenticate(connection, format!("\0{user}\0{password}")).await?
            }
            Self::Password {
                scram: Some(mechanism),
                user,
                password,
                is_token,
            } => run_scram(connection, *mechanism, user, password, *is_token).await?,
            Self::Bearer { tokens, extensions } => {
                let token = tokens.token().await?;
                handshake(connection, SaslMechanism::OAuthBearer).await?;
                let message = format!("n,,\x01auth=Bearer {token}\x01{extensions}\x01");
                let response = authenticate(connection, message).await?;
                if !response.auth_bytes.is_empty() {
                    // The broker explains its rejection once the client has acknowledged it.
                    authenticate(connection, "\x01".to_owned()).await?;
                    return Err(ClientError::Login("the token is invalid".to_owned()));
                }
                response
            }
        };
        let lifetime = u64::try_from(last.session_lifetime_ms).ok();
        Ok(lifetime.filter(|it| *it > 0).map(Duration::from_millis))
    }
}

fn module_options(properties: &Properties, file: Option<&str>) -> Result<Properties, ConfigError> {
    let (source, options) = match (properties.get(JAAS), file) {
        (Some(entry), _) => (JAAS, jaas::client_options(entry)),
        (None, Some(path)) => {
            let text = std::fs::read_to_string(path).map_err(|it| ConfigError::new(path, it))?;
            let options = jaas::sections(&text).and_then(|sections| {
                let section = sections.get("KafkaClient");
                jaas::client_options(section.ok_or("the section KafkaClient is missing")?)
            });
            (path, options)
        }
        (None, None) => (JAAS, Err("SASL requires this setting, or a JAAS file")),
    };
    (options.map(Properties)).map_err(|error| ConfigError::new(source, error))
}

async fn run_scram(
    connection: &mut Connection,
    mechanism: ScramMechanism,
    user: &str,
    password: &str,
    is_token: bool,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let failed = |cause: &str| ClientError::Login(cause.to_owned());
    handshake(connection, SaslMechanism::Scram(mechanism)).await?;
    let mut scram = ScramLogin::new(mechanism, user, format!("{:032x}", rand::random::<u128>()));
    if is_token {
        scram = scram.with_delegation_token();
    }
    let challenge = authenticate(connection, scram.first_message()).await?;
    let proof = scram.respond(&challenge.auth_bytes, &Secret::new(password));
    let (message, signature) = proof.map_err(|error| failed(&error.to_string()))?;
    let last = authenticate(connection, message).await?;
    match signature.matches(&last.auth_bytes) {
        true => Ok(last),
        false => Err(failed("the broker does not know the user's credential")),
    }
}

async fn handshake(
    connection: &mut Connection,
    mechanism: SaslMechanism,
) -> Result<(), ClientError> {
    let request = SaslHandshakeRequest {
        mechanism: mechanism.name().to_owned(),
    };
    let response = connection.exchange(&request).await?;
    check(response.error_code, &None).map_err(|_| {
        ClientError::Login(match response.mechanisms.join(", ").as_str() {
            "" => "the listener does not use SASL; check security.protocol".to_owned(),
            offered => format!("the listener offers {offered}, but not {mechanism}"),
        })
    })
}

async fn authenticate(
    connection: &mut Connection,
    message: String,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let auth_bytes = message.into_bytes().into();
    let request = SaslAuthenticateRequest { auth_bytes };
    let response = connection.exchange(&request).await?;
    match check(response.error_code, &response.error_message) {
        Ok(()) => Ok(response),
        Err(error) if error.kafka_error().is_some_and(KafkaError::is_retriable) => Err(error),
        Err(error) => Err(ClientError::Login(error.to_string())),
    }
}
