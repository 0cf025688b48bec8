//! `DescribeUserScramCredentials` (50) and `AlterUserScramCredentials` (51).

use trimaran_api::rest::security::UserData;
use trimaran_broker_ops::OpResult;
use trimaran_broker_ops::security::users::{CredentialChange, SaltedPassword};
use trimaran_kafka_wire::security::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse, UserAlterationResult,
};
use trimaran_kafka_wire::security::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    UserDescription,
};
use trimaran_security::users::ScramMechanism;

use super::result_fields;
use crate::{Context, Request};

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeUserScramCredentialsRequest>,
) -> DescribeUserScramCredentialsResponse {
    let (ops, users) = (&context.ops, request.body.users.unwrap_or_default());
    let results: OpResult<Vec<_>> = if users.is_empty() {
        let describe = |user: UserData| to_description(user.name.clone(), Ok(user));
        let all = ops.security.list_users(&request.context);
        all.map(|all| all.into_iter().map(describe).collect())
    } else {
        let describe = |(name, user): (&str, _)| to_description(name.to_owned(), user);
        let names = users.iter().map(|user| user.name.as_str());
        let named = ops.security.describe_users(&request.context, names);
        named.map(|named| named.into_iter().map(describe).collect())
    };
    let (results, error_code, error_message) = result_fields(results);
    // Kafka repeats the error of the whole request for each user, without the name.
    let failure = UserDescription {
        error_code,
        error_message: error_message.clone(),
        ..Default::default()
    };
    DescribeUserScramCredentialsResponse {
        error_code,
        error_message,
        results: results.unwrap_or_else(|| vec![failure; users.len()]),
        ..Default::default()
    }
}

fn to_description(name: String, result: OpResult<UserData>) -> UserDescription {
    let (user, error_code, error_message) = result_fields(result);
    let credentials = user.into_iter().flat_map(|user| user.credentials);
    let credentials = credentials.map(|credential| CredentialInfo {
        mechanism: credential.mechanism.code(),
        iterations: credential.iterations.cast_signed(),
    });
    UserDescription {
        user: name,
        error_code,
        error_message,
        credential_infos: credentials.collect(),
    }
}

pub(super) async fn alter(
    context: &Context,
    request: Request<AlterUserScramCredentialsRequest>,
) -> AlterUserScramCredentialsResponse {
    let changes = to_changes(&request.body);
    let results = context
        .ops
        .security
        .alter_credentials(&request.context, &changes);
    let results = results.await.unwrap_or_else(|error| {
        let users = changes.iter().map(|change| change.user);
        users.map(|user| (user, Err(error.clone()))).collect()
    });
    let results = results.into_iter().map(|(user, result)| {
        let (_, error_code, error_message) = result_fields(result);
        UserAlterationResult {
            user: user.to_owned(),
            error_code,
            error_message,
        }
    });
    AlterUserScramCredentialsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

/// Lists the deletions first, which is the order in which Kafka validates them.
fn to_changes(request: &AlterUserScramCredentialsRequest) -> Vec<CredentialChange<'_>> {
    let deletions = request.deletions.iter().map(|deletion| CredentialChange {
        user: &deletion.name,
        mechanism: ScramMechanism::from_code(deletion.mechanism),
        password: None,
    });
    let upsertions = request.upsertions.iter().map(|upsertion| CredentialChange {
        user: &upsertion.name,
        mechanism: ScramMechanism::from_code(upsertion.mechanism),
        password: Some(SaltedPassword {
            hash: &upsertion.salted_password,
            salt: &upsertion.salt,
            iterations: upsertion.iterations,
        }),
    });
    deletions.chain(upsertions).collect()
}
