//! Describes the routes of the schema registry.

use axum::http::Method;
use serde_json::{Value, json};
use trimaran_api::rest::schemas::{
    CompatibilityData, ContextIdData, LevelData, MEDIA_TYPE, ModeData, SchemaBody, SchemaData,
    SetLevelBody, SubjectVersionData,
};
use trimaran_types::schemas::SchemaType;

use super::{ApiGroup, JSON, Operation};

static REGISTRY: ApiGroup = ApiGroup {
    name: "schemas",
    description: "Confluent's Schema Registry API. The subject `:.CONTEXT:NAME` is in a context.",
    media: &[MEDIA_TYPE, JSON],
    error_media: &[MEDIA_TYPE, JSON],
    error_statuses: &[500, 503],
};

const VERSIONS: &str = "/subjects/{subject}/versions";
const VERSION: &str = "/subjects/{subject}/versions/{version}";

const DELETED: &str = "Whether soft-deleted versions count.";
const PREFIX: &str = "The text with which the subjects must start. `:*:` selects all contexts.";
const NEEDS_READ: &str = "Needs Read on the subject.";
const NEEDS_READ_ON_ANY: &str = "Needs Read on one of the schema's subjects.";

/// Returns the operations, in document order.
pub(super) fn operations() -> Vec<Operation> {
    let sections = [
        subject_reads(),
        subject_changes(),
        checks(),
        schema_reads(),
        settings(
            "",
            "Needs DescribeConfigs on the cluster.",
            "Needs AlterConfigs on the cluster.",
        ),
        settings(
            "/{subject}",
            "Needs DescribeConfigs on the subject.",
            "Needs AlterConfigs on the subject.",
        ),
    ];
    sections.into_iter().flatten().collect()
}

fn operation(method: Method, path: impl Into<String>, summary: &'static str) -> Operation {
    Operation::new(&REGISTRY, method, path, summary)
}

fn get(path: impl Into<String>, summary: &'static str) -> Operation {
    operation(Method::GET, path, summary)
}

fn boolean() -> Value {
    json!({ "type": "boolean" })
}

fn string() -> Value {
    json!({ "type": "string" })
}

fn paged(operation: Operation) -> Operation {
    let integer = || json!({ "type": "integer" });
    operation
        .query("offset", integer(), "The number of entries to skip.")
        .query(
            "limit",
            integer(),
            "The maximum number of entries; -1 means all.",
        )
}

fn listing(operation: Operation) -> Operation {
    paged(operation).query("deleted", boolean(), DELETED).query(
        "deletedOnly",
        boolean(),
        "Whether to list only what is soft-deleted.",
    )
}

fn formatted(operation: Operation) -> Operation {
    let description = "`resolved` inlines Avro's references. For Protobuf, `serialized` is a base64 \
                       `FileDescriptorProto`, and `ignore_extensions` omits custom options.";
    let references = json!({ "type": "string", "enum": ["default", "qualified"] });
    operation.query("format", string(), description).query(
        "referenceFormat",
        references,
        "`qualified` adds the context to references.",
    )
}

fn by_id(suffix: &str, summary: &'static str) -> Operation {
    let description = "A subject or a context, which selects the context of the id.";
    get(format!("/schemas/ids/{{id}}{suffix}"), summary).query("subject", string(), description)
}

fn with_body<T: schemars::JsonSchema>(operation: Operation, example: Value) -> Operation {
    let operation = operation.body_as::<T>(MEDIA_TYPE, example.clone());
    operation.body::<T>(example)
}

fn post_schema(path: impl Into<String>, summary: &'static str) -> Operation {
    let schema = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;
    let example = json!({ "schema": schema, "schemaType": "AVRO" });
    let description = "Whether to normalise the schema first.";
    with_body::<SchemaBody>(operation(Method::POST, path, summary), example).query(
        "normalize",
        boolean(),
        description,
    )
}

fn subject_reads() -> Vec<Operation> {
    vec![
        listing(get("/subjects", "The subjects"))
            .text("Lists those on which the caller has Describe.")
            .query("subjectPrefix", string(), PREFIX)
            .response::<Vec<String>>(200),
        listing(get(VERSIONS, "The version numbers of a subject"))
            .text("Needs Describe on the subject.")
            .query(
                "deletedAsNegative",
                boolean(),
                "Whether to list soft-deleted versions as negative numbers.",
            )
            .response::<Vec<i32>>(200),
        formatted(get(VERSION, "A version of a subject"))
            .text(NEEDS_READ)
            .query("deleted", boolean(), DELETED)
            .response::<SchemaData>(200),
        formatted(get(format!("{VERSION}/schema"), "The text of a version"))
            .text("Needs Read on the subject. The text of a Protobuf schema is not JSON.")
            .query("deleted", boolean(), DELETED)
            .response::<Value>(200),
        listing(get(
            format!("{VERSION}/referencedby"),
            "The ids of the schemas that refer to a version",
        ))
        .text(NEEDS_READ)
        .response::<Vec<i32>>(200),
        formatted(get(
            "/subjects/{subject}/metadata",
            "The latest version that has the given metadata properties",
        ))
        .text(NEEDS_READ)
        .query(
            "key",
            string(),
            "The name of a property. It may be repeated.",
        )
        .query("value", string(), "The value of the corresponding `key`.")
        .query("deleted", boolean(), DELETED)
        .response::<SchemaData>(200),
        formatted(post_schema(
            "/subjects/{subject}",
            "Find the version that has a schema",
        ))
        .text(NEEDS_READ)
        .query("deleted", boolean(), DELETED)
        .response::<SchemaData>(200),
    ]
}

fn subject_changes() -> Vec<Operation> {
    let delete = |path: &str, summary| {
        operation(Method::DELETE, path, summary)
            .text("Needs Delete on the subject. The id of a soft-deleted version still resolves.")
            .query(
                "permanent",
                boolean(),
                "Whether to remove what is already soft-deleted.",
            )
    };
    vec![
        formatted(post_schema(VERSIONS, "Register a schema"))
            .text(
                "Needs Write on the subject, and Read on the subjects that the schema refers to. If a \
                 live version has the schema, the response describes it, so a retry is safe. A request with \
                 a `version` but no `id` succeeds only if that is the next version.",
            )
            .response::<SchemaData>(200)
            .errors(&[409]),
        delete("/subjects/{subject}", "Delete all versions of a subject").response::<Vec<i32>>(200),
        delete(VERSION, "Delete a version").response::<i32>(200),
    ]
}

fn checks() -> Vec<Operation> {
    let check = |path: &str, summary| {
        post_schema(format!("/compatibility{path}"), summary)
            .text(NEEDS_READ)
            .query(
                "verbose",
                boolean(),
                "Whether to list the incompatibilities, which then include an invalid schema.",
            )
            .response::<CompatibilityData>(200)
    };
    vec![
        check(
            VERSIONS,
            "Check a schema against the versions that the level requires",
        ),
        check(VERSION, "Check a schema against one version"),
    ]
}

fn schema_reads() -> Vec<Operation> {
    vec![
        listing(get("/schemas", "Versions with their schemas"))
            .text("Lists at most 1,000, of the subjects on which the caller has Read.")
            .query("subjectPrefix", string(), PREFIX)
            .query(
                "latestOnly",
                boolean(),
                "Whether to list one version of each subject.",
            )
            .query("aliases", boolean(), "Whether to match and list aliases.")
            .query(
                "ruleType",
                string(),
                "Selects the versions with a rule of this type.",
            )
            .response::<Vec<SchemaData>>(200),
        formatted(by_id("", "A schema by its id"))
            .text(NEEDS_READ_ON_ANY)
            .query(
                "fetchMaxId",
                boolean(),
                "Whether to add the highest id of the context.",
            )
            .response::<SchemaData>(200),
        formatted(by_id("/schema", "The text of a schema"))
            .text(NEEDS_READ_ON_ANY)
            .response::<Value>(200),
        listing(by_id("/subjects", "The subjects that have a schema"))
            .text(NEEDS_READ_ON_ANY)
            .response::<Vec<String>>(200),
        listing(by_id("/versions", "The versions that have a schema"))
            .text(NEEDS_READ_ON_ANY)
            .response::<Vec<SubjectVersionData>>(200),
        formatted(get("/schemas/guids/{guid}", "A schema by its GUID"))
            .text(NEEDS_READ_ON_ANY)
            .response::<SchemaData>(200),
        get("/schemas/types", "The formats of schemas").response::<Vec<SchemaType>>(200),
        get(
            "/schemas/guids/{guid}/ids",
            "The ids of a schema in all contexts",
        )
        .text(NEEDS_READ_ON_ANY)
        .response::<Vec<ContextIdData>>(200),
        paged(get("/contexts", "The contexts of the registry"))
            .query(
                "contextPrefix",
                string(),
                "The text with which the names must start.",
            )
            .response::<Vec<String>>(200),
        operation(
            Method::DELETE,
            "/contexts/{context}",
            "Delete an empty context",
        )
        .text("A context ends with its last subject, so this changes nothing.")
        .errors(&[422])
        .empty_response(204),
        get("/v1/metadata/id", "The id of the registry's cluster").response::<Value>(200),
    ]
}

/// Describes the level and the mode of the registry, or of a subject if `suffix` has its parameter.
fn settings(suffix: &str, to_read: &'static str, to_change: &'static str) -> Vec<Operation> {
    let (config, mode) = (format!("/config{suffix}"), format!("/mode{suffix}"));
    let read = |path: &str, summary| {
        let description = "Whether a subject without its own value returns the global one.";
        get(path, summary)
            .text(to_read)
            .query("defaultToGlobal", boolean(), description)
    };
    let change = |method, path: &str, summary| {
        operation(method, path, summary)
            .text(to_change)
            .errors(&[422])
    };
    let set_level = change(Method::PUT, &config, "Change the configuration");
    let set_mode = change(Method::PUT, &mode, "Set the mode");
    vec![
        read(&config, "The configuration").response::<LevelData>(200),
        with_body::<SetLevelBody>(set_level, json!({ "compatibility": "FULL" }))
            .response::<SetLevelBody>(200),
        change(
            Method::DELETE,
            &config,
            "Remove the configuration, and return it",
        )
        .response::<LevelData>(200),
        read(&mode, "The mode").response::<ModeData>(200),
        with_body::<ModeData>(set_mode, json!({ "mode": "READWRITE" }))
            .query(
                "force",
                boolean(),
                "Whether to enter `IMPORT` although live versions exist.",
            )
            .response::<ModeData>(200),
        change(Method::DELETE, &mode, "Remove the mode, and return it")
            .query(
                "recursive",
                boolean(),
                "Whether to remove the modes of a context's subjects too.",
            )
            .response::<ModeData>(200),
    ]
}
