//! `kafka-configs` for users, clients and IP addresses: SCRAM credentials and quotas.

use trimaran_kafka_client::{Client, Target, check};
use trimaran_kafka_wire::security::alter_client_quotas::{
    AlterClientQuotasRequest, QuotaAlteration, QuotaOperation,
};
use trimaran_kafka_wire::security::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use trimaran_kafka_wire::security::describe_client_quotas::{
    DescribeClientQuotasRequest, EntityComponent, FilterComponent, QuotaEntry,
};
use trimaran_kafka_wire::security::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, UserName,
};
use trimaran_security::scram::SALT_BYTES;
use trimaran_security::users::{ITERATIONS, ITERATIONS_DEFAULT, ScramMechanism};
use trimaran_types::KafkaError;

use super::configs::{Changes, Entity};
use super::{Result, ScriptError};

fn entity_type(kind: &str) -> String {
    kind.replace("client", "client-id")
}

pub(super) async fn alter(
    client: &mut Client,
    entities: &[Entity<'_>],
    changes: Changes,
) -> Result {
    let mechanisms: Vec<ScramMechanism> = changes.keys().flat_map(|it| it.parse()).collect();
    match entities {
        _ if mechanisms.is_empty() => alter_quotas(client, entities, changes).await,
        [("user", Some(user))] if !user.is_empty() && mechanisms.len() == changes.len() => {
            for request in scram_requests(user, mechanisms, changes)? {
                let altered = client.call(&Target::Controller, &request, |response| {
                    let mut results = response.results.iter();
                    results.try_for_each(|it| check(it.error_code, &it.error_message))
                });
                altered.await?;
            }
            Ok(())
        }
        _ => Err(ScriptError::Failed(
            "SCRAM credentials belong to one named user, and cannot be changed together with quotas"
                .to_owned(),
        )),
    }
}

/// Returns one request for each mechanism, because a request may name a user only once. Deletions come
/// last, because the user and their tokens end with the last credential.
fn scram_requests(
    user: &str,
    mechanisms: Vec<ScramMechanism>,
    changes: Changes,
) -> Result<Vec<AlterUserScramCredentialsRequest>> {
    let values = mechanisms.into_iter().zip(changes.into_values());
    let requests = values.map(|(mechanism, value)| scram_request(user, mechanism, value));
    let mut requests = requests.collect::<Result<Vec<_>>>()?;
    requests.sort_by_key(|request| request.upsertions.is_empty());
    Ok(requests)
}

fn scram_request(
    user: &str,
    mechanism: ScramMechanism,
    value: Option<String>,
) -> Result<AlterUserScramCredentialsRequest> {
    let (name, code) = (user.to_owned(), mechanism.code());
    let mut request = AlterUserScramCredentialsRequest::default();
    let Some(value) = value else {
        let mechanism = code;
        (request.deletions).push(ScramCredentialDeletion { name, mechanism });
        return Ok(request);
    };
    let (iterations, password) = parse_credential(&value).ok_or_else(|| {
        let (min, max) = ITERATIONS.into_inner();
        ScriptError::Failed(format!(
            "expected {mechanism}=[password=TEXT] or [iterations=N,password=TEXT], with N from {min} to {max}"
        ))
    })?;
    let salt = rand::random::<[u8; SALT_BYTES]>().to_vec();
    let salted = mechanism.salt_password(password.as_bytes(), &salt, iterations);
    request.upsertions.push(ScramCredentialUpsertion {
        name,
        mechanism: code,
        iterations: iterations.cast_signed(),
        salt: salt.into(),
        salted_password: salted.into(),
    });
    Ok(request)
}

fn parse_credential(text: &str) -> Option<(u32, &str)> {
    let (iterations, rest) = match text.strip_prefix("iterations=") {
        None => (ITERATIONS_DEFAULT, text),
        Some(rest) => match rest.split_once(',')? {
            ("-1", rest) => (ITERATIONS_DEFAULT, rest),
            (number, rest) => (number.parse().ok()?, rest),
        },
    };
    let password = rest.strip_prefix("password=").filter(|it| !it.is_empty())?;
    (ITERATIONS.contains(&iterations)).then_some((iterations, password))
}

async fn alter_quotas(client: &mut Client, entities: &[Entity<'_>], changes: Changes) -> Result {
    let entity = entities.iter().map(|(kind, name)| EntityComponent {
        entity_type: entity_type(kind),
        entity_name: name.filter(|it| !it.is_empty()).map(str::to_owned),
    });
    let mut alteration = QuotaAlteration {
        entity: entity.collect(),
        ops: Vec::new(),
    };
    if changes.values().any(Option::is_none) {
        let entries = describe_quotas(client, entities).await?;
        let is_set = |key: &str| {
            entries
                .iter()
                .flat_map(|it| &it.values)
                .any(|it| it.key == key)
        };
        if let Some((key, _)) = changes
            .iter()
            .find(|(key, value)| value.is_none() && !is_set(key))
        {
            return Err(ScriptError::Failed(format!(
                "cannot delete {key}, which is not set"
            )));
        }
    }
    for (key, text) in changes {
        let value = text.as_deref().map_or(Ok(0.0), str::parse);
        let value = value.map_err(|_| ScriptError::Failed(format!("{key} must be a number")))?;
        let remove = text.is_none();
        alteration.ops.push(QuotaOperation { key, value, remove });
    }
    let request = AlterClientQuotasRequest {
        entries: vec![alteration],
        validate_only: false,
    };
    let altered = client.call(&Target::Any, &request, |response| {
        (response.entries.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    Ok(altered.await.map(drop)?)
}

async fn describe_quotas(client: &mut Client, entities: &[Entity<'_>]) -> Result<Vec<QuotaEntry>> {
    let components = entities.iter().map(|(kind, name)| FilterComponent {
        entity_type: entity_type(kind),
        // The codes select an exact name, the default, or any name.
        match_type: name.map_or(2, |it| it.is_empty().into()),
        r#match: name.filter(|it| !it.is_empty()).map(str::to_owned),
    });
    let request = DescribeClientQuotasRequest {
        components: components.collect(),
        strict: true,
    };
    let response = client.call(&Target::Any, &request, |it| {
        check(it.error_code, &it.error_message)
    });
    Ok(response.await?.entries.unwrap_or_default())
}

pub(super) async fn describe(client: &mut Client, entities: &[Entity<'_>]) -> Result {
    for entry in describe_quotas(client, entities).await? {
        let labels = [
            ("user", "user-principal"),
            ("client-id", "client-id"),
            ("ip", "ip"),
        ];
        let parts = labels.iter().filter_map(|(kind, label)| {
            let part = entry.entity.iter().find(|it| it.entity_type == *kind)?;
            Some(match &part.entity_name {
                Some(name) => format!("{label} '{name}'"),
                None => format!("the default {label}"),
            })
        });
        let values =
            (entry.values.iter()).map(|it| format!("{}={}", it.key, java_double(it.value)));
        let [entity, values] =
            [parts.collect::<Vec<_>>(), values.collect()].map(|it| it.join(", "));
        print_line!("Quota configs for {entity} are {values}");
    }
    match entities {
        [("user", name)] if *name != Some("") => describe_credentials(client, *name).await,
        _ => Ok(()),
    }
}

async fn describe_credentials(client: &mut Client, user: Option<&str>) -> Result {
    let users = user.map(|name| vec![UserName { name: name.into() }]);
    let request = DescribeUserScramCredentialsRequest { users };
    let response = client.call(&Target::Any, &request, |it| {
        check(it.error_code, &it.error_message)
    });
    for user in response.await?.results {
        if user.error_code == KafkaError::ResourceNotFound.into() {
            continue;
        }
        check(user.error_code, &user.error_message)?;
        let credentials = user.credential_infos.iter().map(|it| {
            let name = ScramMechanism::from_code(it.mechanism).map_or("UNKNOWN", |it| it.name());
            format!("{name}=iterations={}", it.iterations)
        });
        let (user, text) = (&user.user, credentials.collect::<Vec<_>>().join(", "));
        print_line!("SCRAM credential configs for user-principal '{user}' are {text}");
    }
    Ok(())
}

/// Formats a number as `Double.toString` does.
fn java_double(value: f64) -> String {
    match format!("{value:E}") {
        _ if value == 0.0 || (1e-3..1e7).contains(&value) => format!("{value:?}"),
        text if text.contains('.') => text,
        text => text.replace('E', ".0E"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_credential_is_stored_before_the_old_one_is_deleted() {
        let changes = Changes::from([
            ("SCRAM-SHA-256".to_owned(), None),
            ("SCRAM-SHA-512".to_owned(), Some("password=new".to_owned())),
        ]);
        let mechanisms = vec![ScramMechanism::Sha256, ScramMechanism::Sha512];
        let Ok(requests) = scram_requests("admin", mechanisms, changes) else {
            panic!("the changes are valid");
        };
        assert_eq!(
            requests[0].upsertions[0].mechanism,
            ScramMechanism::Sha512.code()
        );
        assert_eq!(
            requests[1].deletions[0].mechanism,
            ScramMechanism::Sha256.code()
        );
    }
}
