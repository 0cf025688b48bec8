//! Describes the routes for ACLs, permission checks, users and quotas.

use std::fmt::Display;

use axum::http::Method;
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_api::rest::ResourceList;
use trimaran_api::rest::security::{
    AclBinding, AclCheck, AclData, AclOperation, AclPatternType, AclPermission, AclResourceType,
    AlterQuotasBody, CreateAclsBody, DeletedAcls, QuotaData, QuotaList, SetUserBody, UserData,
    UserList, WhoAmI,
};
use trimaran_security::acl::{self, ResourceType};

use super::{ApiGroup, JSON, Operation, V3};

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let sections = [
        acl_operations(),
        permission_operations(),
        user_operations(),
        quota_operations(),
    ];
    sections.into_iter().flatten().collect()
}

static SECURITY: ApiGroup = ApiGroup {
    name: "security",
    description: "Permission checks, users and quotas. The ACLs are part of the v3 API.",
    media: &[JSON],
    error_media: &[JSON],
    error_statuses: &[500, 503],
};

fn acl_operations() -> Vec<Operation> {
    let operation = |method, suffix: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/acls{suffix}");
        Operation::new(&V3, method, path, summary)
    };
    let acl = json!({
        "resource_type": "TOPIC", "resource_name": "orders", "pattern_type": "LITERAL",
        "principal": "User:alice", "host": "*", "operation": "READ", "permission": "ALLOW",
    });
    let list = operation(Method::GET, "", "The ACLs that match a filter")
        .text("Needs Describe on the cluster. The list is empty if `authorizer.mode` is `off`.")
        .response::<ResourceList<AclData>>(200);
    let delete = operation(Method::DELETE, "", "Delete the ACLs that match a filter")
        .text("Needs Alter on the cluster. An omitted name, principal or host matches every ACL.")
        .response::<DeletedAcls>(200);
    vec![
        with_acl_filter(list),
        operation(Method::POST, "", "Create an ACL")
            .text("Needs Alter on the cluster. Creating an ACL that exists is not an error.")
            .body::<AclBinding>(acl.clone())
            .empty_response(201),
        operation(Method::POST, ":batch", "Create several ACLs")
            .text("Needs Alter on the cluster. Either all ACLs are created or none is.")
            .body::<CreateAclsBody>(json!({ "data": [acl] }))
            .empty_response(204),
        with_acl_filter(delete).required(&[
            "resource_type",
            "pattern_type",
            "operation",
            "permission",
        ]),
    ]
}

fn with_acl_filter(operation: Operation) -> Operation {
    operation
        .query(
            "resource_type",
            choice_schema(AclResourceType::ALL),
            "The kind of resource.",
        )
        .query("resource_name", text_schema(), "The resource name.")
        .query(
            "pattern_type",
            choice_schema(AclPatternType::ALL),
            "`MATCH` selects every ACL that applies to the named resource. The other values select \
             ACLs with exactly that name.",
        )
        .query(
            "principal",
            text_schema(),
            "The principal, exactly as the ACL has it.",
        )
        .query(
            "host",
            text_schema(),
            "The host, exactly as the ACL has it.",
        )
        .query(
            "operation",
            choice_schema(AclOperation::ALL),
            "The operation.",
        )
        .query(
            "permission",
            choice_schema(AclPermission::ALL),
            "The permission.",
        )
}

fn permission_operations() -> Vec<Operation> {
    let get = |path, summary| Operation::new(&SECURITY, Method::GET, path, summary);
    let mut operations = acl::Operation::VALUES.to_vec();
    operations.retain(|operation| *operation != acl::Operation::All);
    vec![
        get(
            paths::CLIENTS,
            "The clients that are connected, or were within the last hour",
        )
        .text("Needs Describe on the cluster.")
        .query(
            "instance",
            text_schema(),
            "The id of a client instance. Only that instance is listed, with the metrics that it pushed.",
        )
        .response::<trimaran_api::rest::clients::ClientList>(200),
        get(paths::WHOAMI, "The caller's principal").response::<WhoAmI>(200),
        get(
            paths::ACL_CHECK,
            "Whether a principal may perform an operation, and which rule decides",
        )
        .text("Needs Describe on the cluster, except for the caller's own principal.")
        .query(
            "principal",
            text_schema(),
            "The principal, such as `User:alice`. Defaults to the caller.",
        )
        .query("operation", choice_schema(&operations), "The operation.")
        .query(
            "resource_type",
            choice_schema(ResourceType::VALUES),
            "The kind of resource.",
        )
        .query(
            "resource_name",
            json!({ "type": "string", "examples": ["orders"] }),
            "The resource's name. It is required, except for the cluster.",
        )
        .query(
            "host",
            text_schema(),
            "The IP address that the principal connects from. Defaults to the caller's address.",
        )
        .required(&["operation", "resource_type"])
        .response::<AclCheck>(200),
    ]
}

fn user_operations() -> Vec<Operation> {
    let operation = |method, path, summary| Operation::new(&SECURITY, method, path, summary);
    vec![
        operation(Method::GET, paths::USERS, "The users that have a password")
            .text("Needs Describe on the cluster.")
            .response::<UserList>(200),
        operation(Method::GET, paths::USER, "A user")
            .text("Needs Describe on the cluster.")
            .response::<UserData>(200),
        operation(
            Method::PUT,
            paths::USER,
            "Create a user, or change their password",
        )
        .text("Needs Alter on the cluster. All earlier credentials of the user are replaced.")
        .body::<SetUserBody>(json!({ "password": "correct horse battery staple" }))
        .response::<UserData>(200)
        .response::<UserData>(201),
        operation(Method::DELETE, paths::USER, "Delete a user")
            .text(
                "Needs Alter on the cluster. The user's connections are closed, but their ACLs and \
                 quotas remain. The user in `bootstrap.admin.user` cannot be deleted.",
            )
            .empty_response(204),
    ]
}

fn quota_operations() -> Vec<Operation> {
    let operation = |method, summary| Operation::new(&SECURITY, method, paths::QUOTAS, summary);
    vec![
        operation(Method::GET, "The client quotas")
            .text("Needs DescribeConfigs on the cluster.")
            .response::<QuotaList>(200),
        operation(Method::POST, "Set or remove quotas of one entity")
            .text("Needs AlterConfigs on the cluster.")
            .body::<AlterQuotasBody>(json!({
                "entity": [{ "entity_type": "user", "entity_name": "alice" }],
                "set": { "producer_byte_rate": 1_048_576 },
                "remove": ["request_percentage"],
            }))
            .response::<QuotaData>(200),
    ]
}

fn choice_schema(choices: &[impl Display]) -> Value {
    let names: Vec<String> = choices.iter().map(ToString::to_string).collect();
    json!({ "enum": names })
}

fn text_schema() -> Value {
    json!({ "type": "string" })
}
