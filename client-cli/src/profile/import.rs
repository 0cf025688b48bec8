//! Converts the `client.properties` of a Kafka client into the settings of a profile.

use std::path::Path;

use trimaran_certificates::{KEYSTORE_CONVERSION, TRUSTSTORE_CONVERSION};
use trimaran_config::{ConfigError, Settings, read_file};
use trimaran_kafka_client::{Client, ClientConfig, Properties};
use trimaran_types::ClusterId;

use crate::connection::{Credentials, Login, Material, Overrides, Scheme, ServerAddress};
use crate::failure::{Failure, Result};
use crate::output::notice;

/// Reads a properties file. An error never quotes a line, which may have a password.
pub(super) fn read(path: &Path) -> Result<Properties> {
    read_file(path).map(Properties).map_err(|error| {
        let cause = match error {
            ConfigError::Syntax { line, .. } => format!("line {line} is not a property"),
            ConfigError::PropertiesSyntax { .. } | ConfigError::Unreadable { .. } => {
                error.to_string()
            }
            _ => "it is not a properties file".to_owned(),
        };
        Failure::failed(format!("cannot import {}: {cause}", path.display()))
    })
}

/// Takes each setting that `own` lacks from the `properties` of the file at `path`.
pub(super) fn fill_from_file(
    own: Overrides,
    path: &Path,
    properties: &Properties,
) -> Result<Overrides> {
    let guesses_ports = own.servers.is_empty();
    let filled = fill(own, &Settings::new(properties.0.clone(), &[]))
        .map_err(|cause| Failure::failed(format!("cannot import {}: {cause}", path.display())))?;
    if guesses_ports && !filled.servers.is_empty() {
        notice(
            "bootstrap.servers has only Kafka ports, so the profile uses the default HTTP port of \
             these hosts; --server overrides this",
        );
    }
    Ok(filled)
}

/// Fails if `bootstrap.servers` responds as another cluster than the one at the guessed HTTP port.
pub(super) async fn check_cluster(properties: &Properties, cluster_id: ClusterId) -> Result {
    let Ok(config) = ClientConfig::new(properties, None) else {
        return Ok(());
    };
    let mut client = Client::new(config);
    let metadata = tokio::time::timeout(super::BIND_TIMEOUT, client.metadata(Some(&[]))).await;
    let kafka_id = metadata.ok().and_then(|metadata| metadata.ok()?.cluster_id);
    match kafka_id.filter(|kafka_id| *kafka_id != cluster_id.to_string()) {
        Some(kafka_id) => Err(Failure::failed(format!(
            "bootstrap.servers is the cluster {kafka_id}, but the default HTTP port of its hosts is the cluster {cluster_id}"
        ))
        .try_next("the same command with --server, and the HTTP address of the first cluster")),
        None => Ok(()),
    }
}

fn fill(mut own: Overrides, settings: &Settings) -> Result<Overrides, String> {
    let get = |key: &str| settings.peek(key).filter(|value| !value.is_empty());
    let protocol = get("security.protocol")
        .unwrap_or_default()
        .to_ascii_uppercase();
    let uses_tls = protocol.ends_with("SSL");
    if own.servers.is_empty() {
        own.servers = servers(get("bootstrap.servers").unwrap_or_default(), uses_tls)?;
    }
    if uses_tls {
        let servers = own.servers.into_iter();
        own.servers = servers
            .map(|it| it.with_default_scheme(Scheme::Https))
            .collect();
    }
    if uses_tls && own.authorities.is_none() {
        own.authorities = match get("ssl.truststore.certificates") {
            Some(pem) => Some(Material::inline(&restore_line_breaks(pem))),
            None => pem_file(get("ssl.truststore.location"), get("ssl.truststore.type"))
                .map_err(|()| format!("its truststore is not PEM; {TRUSTSTORE_CONVERSION}, and pass it as --ca-file"))?,
        };
    }
    let Credentials { login, certificate } = &mut own.credentials;
    if uses_tls && certificate.is_none() {
        *certificate = match (
            get("ssl.keystore.key"),
            get("ssl.keystore.certificate.chain"),
        ) {
            (Some(key), Some(chain)) => Some(Material::inline(&restore_line_breaks(&format!(
                "{key}{chain}"
            )))),
            _ => {
                pem_file(get("ssl.keystore.location"), get("ssl.keystore.type")).map_err(|()| {
                    format!(
                        "its keystore is not PEM; {KEYSTORE_CONVERSION}, and pass it as --cert-file"
                    )
                })?
            }
        };
    }
    if protocol.starts_with("SASL") && login.is_none() {
        let jaas = get("sasl.jaas.config").unwrap_or_default();
        let user = jaas_option(jaas, "username")
            .ok_or("sasl.jaas.config has no username; pass --user or --token-file")?;
        let stored = jaas_option(jaas, "password").map(|password| Material::inline(&password));
        let password = own.password.clone().or(stored);
        *login = Some(Login::Password { user, password });
    }
    Ok(own)
}

/// Returns the default HTTP listener of each distinct host in `bootstrap.servers`.
fn servers(bootstrap_servers: &str, uses_tls: bool) -> Result<Vec<ServerAddress>, String> {
    let scheme = if uses_tls {
        Scheme::Https
    } else {
        Scheme::Http
    };
    let mut servers = Vec::new();
    for entry in bootstrap_servers.split_terminator(',').map(str::trim) {
        let address = entry.split_once("://").map_or(entry, |(_, rest)| rest);
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let server = host.parse::<ServerAddress>();
        let server = server.map_err(|error| format!("bootstrap.servers: {error}"))?;
        let server = server.with_default_scheme(scheme);
        if !servers.contains(&server) {
            servers.push(server);
        }
    }
    Ok(servers)
}

/// Returns the store at `location`. Fails unless its type is PEM; Kafka's default is JKS.
fn pem_file(location: Option<&str>, store_type: Option<&str>) -> Result<Option<Material>, ()> {
    match location {
        Some(_) if !store_type.is_some_and(|it| it.eq_ignore_ascii_case("PEM")) => Err(()),
        location => Ok(location.map(|path| Material::File(path.into()))),
    }
}

/// Restores the lines of PEM text, which the continuation lines of a properties file lose.
fn restore_line_breaks(pem: &str) -> String {
    let lines = pem
        .split("-----")
        .map(str::trim)
        .filter(|part| !part.is_empty());
    let lines = lines.map(|part| {
        if part.starts_with("BEGIN ") || part.starts_with("END ") {
            format!("-----{part}-----\n")
        } else {
            format!("{}\n", part.split_whitespace().collect::<String>())
        }
    });
    lines.collect()
}

/// Returns the value of an option in a JAAS entry such as `Module required a="b" c='d';`.
fn jaas_option(entry: &str, name: &str) -> Option<String> {
    let mut rest = entry;
    loop {
        let (before, after) = rest.split_once('=')?;
        let (value, after) = jaas_value(after.trim_start())?;
        if before.split_whitespace().last() == Some(name) {
            return Some(value);
        }
        rest = after;
    }
}

/// Splits a quoted or unquoted value from the start of `text`.
fn jaas_value(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let Some(quote @ ('"' | '\'')) = characters.next() else {
        let end = text.find([' ', '\t', ';']).unwrap_or(text.len());
        let (value, rest) = text.split_at(end);
        return Some((value.to_owned(), rest));
    };
    let mut value = String::new();
    loop {
        match characters.next()? {
            '\\' => value.push(characters.next()?),
            character if character == quote => return Some((value, characters.as_str())),
            character => value.push(character),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(own: Overrides, text: &str) -> Result<Overrides, String> {
        super::fill(own, &Settings::parse(text, &[]).unwrap())
    }

    #[test]
    fn latin_1_is_read_and_an_error_names_its_line_but_no_value() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("client.properties");
        std::fs::write(&path, b"# M\xfcller\nclient.id=a\n").unwrap();
        assert_eq!(read(&path).unwrap().get("client.id"), Some("a"));
        std::fs::write(&path, "client.id=a\nssl.key.password=secret\\u12\n").unwrap();
        let failure = read(&path).err().unwrap();
        assert!(
            failure.message().contains("line 2") && !failure.message().contains("secret"),
            "{failure:?}"
        );
    }

    const SCRAM: &str = r#"
bootstrap.servers=a:9092, a:9093,SASL_SSL://b:9092
security.protocol=SASL_SSL
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
    password = "x username=\\"y;" username='alice';
ssl.truststore.location=/ca
"#;

    #[test]
    fn scram_client_becomes_a_basic_login_over_https() {
        let text = format!("{SCRAM}ssl.truststore.type=PEM");
        let imported = fill(Overrides::default(), &text).unwrap();
        let urls: Vec<String> = imported.servers.iter().map(ServerAddress::url).collect();
        assert_eq!(urls, ["https://a:8082", "https://b:8082"]);
        assert_eq!(imported.authorities, Some(Material::File("/ca".into())));
        let login = Login::Password {
            user: "alice".to_owned(),
            password: Some(Material::inline("x username=\"y;")),
        };
        assert_eq!(imported.credentials.login, Some(login));
    }

    #[test]
    fn jks_truststore_is_rejected_unless_an_option_replaces_it() {
        let error = fill(Overrides::default(), SCRAM).unwrap_err();
        assert!(error.contains("keytool"), "{error}");
        let own = Overrides {
            authorities: Some(Material::File("own.pem".into())),
            ..Overrides::default()
        };
        assert_eq!(
            fill(own.clone(), SCRAM).unwrap().authorities,
            own.authorities
        );
    }

    #[test]
    fn inline_pem_gets_its_line_breaks_back() {
        let joined =
            "-----BEGIN A B----- YQ== -----END A B----------BEGIN C-----Yg ==-----END C-----";
        assert_eq!(
            restore_line_breaks(joined),
            "-----BEGIN A B-----\nYQ==\n-----END A B-----\n-----BEGIN C-----\nYg==\n-----END C-----\n"
        );
    }
}
