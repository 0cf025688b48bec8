//! `kafka-acls`: adds, lists and removes ACLs.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_kafka_client::{Client, Target, check};
use trimaran_kafka_wire::security::create_acls::{AclCreation, CreateAclsRequest};
use trimaran_kafka_wire::security::delete_acls::{AclFilter, DeleteAclsRequest};
use trimaran_kafka_wire::security::describe_acls::{
    DescribeAclsRequest, ResponseAcl, ResponseResource,
};
use trimaran_security::acl::{CLUSTER_NAME, Operation, PatternType, Permission, ResourceType};

use super::{Options, Result, Script, ScriptError, connect};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-acls",
    commands: &[],
    options: "bootstrap-server= bootstrap-controller= command-config= add list remove topic=* group=* \
              transactional-id=* user-principal=* delegation-token=* cluster \
              resource-pattern-type= operation=* producer consumer \
              idempotent allow-principal=* allow-host=* deny-principal=* deny-host=* \
              principal=* force",
    alternative: "'trimaran acl'",
    run: |options| Box::pin(run(options)),
};

/// The code with which a filter matches every value.
const ANY: i8 = 1;
/// The code of the pattern type that selects every pattern that applies to a name.
const MATCH: i8 = 2;

/// A resource's type and name, and the code of a pattern type. Only filters use `ANY` and `MATCH`.
type Pattern<'a> = (ResourceType, &'a str, i8);

async fn run(options: &Options) -> Result {
    match execute(options).await {
        Err(ScriptError::Failed(message)) => {
            print_line!("Error while executing ACL command: {message}");
            Err(ScriptError::Reported)
        }
        result => result,
    }
}

async fn execute(options: &Options) -> Result {
    let action = options.action(&["add", "list", "remove"])?;
    let of_add = [
        "producer",
        "consumer",
        "allow-principal",
        "allow-host",
        "deny-principal",
        "deny-host",
    ];
    options.exclude("list", &of_add)?;
    options.exclude("principal", &["add", "remove"])?;
    if options.has("idempotent") {
        options.required("producer")?;
    }
    let patterns = patterns(options)?;
    if action == "list" {
        return list(options, &patterns).await;
    }
    let requested = requested(options, &patterns)?;
    let client = &mut connect(options)?;
    if action == "remove" {
        for resource in requested.into_values() {
            if options.has("force") || confirms_removal(&resource)? {
                remove(client, resource).await?;
            }
        }
        return Ok(());
    }
    for (pattern, mut resource) in requested {
        let text = pattern_text(&resource);
        let existing = describe(client, Some(pattern)).await?;
        for entry in existing.iter().flat_map(|it| &it.acls) {
            if resource.acls.contains(entry) {
                let entry_text = entry_text(entry);
                print_line!("Acl (pattern={text}, entry={entry_text}) already exists.");
                resource.acls.retain(|it| it != entry);
            }
        }
        if !resource.acls.is_empty() {
            let acls = entries_text(&resource.acls);
            print_line!("Adding ACLs for resource `{text}`: \n {acls}");
            create(client, resource).await?;
        }
    }
    Ok(())
}

async fn list(options: &Options, patterns: &[Pattern<'_>]) -> Result {
    let principals = principals(options, "principal")?;
    let client = &mut connect(options)?;
    let mut resources = Vec::new();
    if patterns.is_empty() {
        resources = describe(client, None).await?;
    }
    for pattern in patterns {
        resources.extend(describe(client, Some(*pattern)).await?);
    }
    // Several filters may match the same pattern.
    let resources: BTreeMap<_, _> = resources
        .into_iter()
        .map(|it| (pattern_text(&it), it.acls))
        .collect();
    let print = |principal: Option<&str>| {
        for (pattern, acls) in &resources {
            let mut acls = acls.clone();
            acls.retain(|acl| principal.is_none_or(|principal| acl.principal == principal));
            if !acls.is_empty() {
                print_line!(
                    "Current ACLs for resource `{pattern}`:\n{}",
                    entries_text(&acls)
                );
            }
        }
    };
    if principals.is_empty() {
        print(None);
    }
    for principal in principals {
        print_line!("ACLs for principal `{principal}`");
        print(Some(principal));
    }
    Ok(())
}

fn principals<'a>(options: &'a Options, option: &str) -> Result<BTreeSet<&'a str>> {
    let check = |text: &'a str| match text.contains(':') {
        true => Ok(text.trim()),
        false => Err(ScriptError::Failed(format!(
            "'{text}' is not a principal such as User:alice"
        ))),
    };
    options.values(option).into_iter().map(check).collect()
}

fn pattern_type(options: &Options) -> Result<i8> {
    let text = options.value("resource-pattern-type").unwrap_or("literal");
    match text.to_ascii_lowercase().as_str() {
        "literal" => Ok(PatternType::Literal.code()),
        "prefixed" => Ok(PatternType::Prefixed.code()),
        "any" if !options.has("add") => Ok(ANY),
        "match" if !options.has("add") => Ok(MATCH),
        _ => Err(ScriptError::Usage(
            "the pattern type must be literal or prefixed; --list and --remove also accept any and match"
                .to_owned(),
        )),
    }
}

fn patterns(options: &Options) -> Result<Vec<Pattern<'_>>> {
    let (pattern_type, literal) = (pattern_type(options)?, PatternType::Literal.code());
    let mut patterns = Vec::new();
    for (option, resource_type) in [
        ("topic", ResourceType::Topic),
        ("group", ResourceType::Group),
        ("transactional-id", ResourceType::TransactionalId),
        ("user-principal", ResourceType::User),
        ("delegation-token", ResourceType::DelegationToken),
    ] {
        let names = options.values(option).into_iter();
        patterns.extend(names.map(|name| (resource_type, name.trim(), pattern_type)));
    }
    if options.has("idempotent") || (options.has("cluster") && pattern_type == literal) {
        patterns.push((ResourceType::Cluster, CLUSTER_NAME, literal));
    }
    Ok(patterns)
}

/// Returns the operations that the options allow or deny on a type of resource.
fn operations(options: &Options, resource: ResourceType) -> Result<BTreeSet<Operation>> {
    use Operation::{All, Create, Describe, IdempotentWrite, Read, Write};
    let (is_producer, is_consumer) = (options.has("producer"), options.has("consumer"));
    let mut operations = BTreeSet::new();
    for name in options.values("operation") {
        let operation = name.parse().map_err(ScriptError::Usage)?;
        if operation != All && !resource.operations().contains(&operation) {
            let message = format!("the operation {operation} does not apply to {resource}");
            return Err(ScriptError::Usage(message));
        }
        operations.insert(operation);
    }
    let (of_producer, of_consumer): (&[_], &[_]) = match resource {
        ResourceType::Topic => (&[Write, Describe, Create], &[Read, Describe]),
        ResourceType::Group => (&[], &[Read]),
        ResourceType::TransactionalId => (&[Write, Describe], &[]),
        _ if options.has("idempotent") => (&[IdempotentWrite], &[]),
        _ => (&[], &[]),
    };
    operations.extend(of_producer.iter().filter(|_| is_producer));
    operations.extend(of_consumer.iter().filter(|_| is_consumer));
    if operations.is_empty() && !is_producer && !is_consumer {
        operations.insert(All);
    }
    Ok(operations)
}

fn requested<'a>(
    options: &Options,
    patterns: &[Pattern<'a>],
) -> Result<BTreeMap<Pattern<'a>, ResponseResource>> {
    for role in ["producer", "consumer"]
        .into_iter()
        .filter(|it| options.has(it))
    {
        options.exclude(role, &["operation", "deny-principal", "deny-host"])?;
        options.required("topic")?;
    }
    if options.has("consumer") {
        options.required("group")?;
        if !options.has("producer") {
            options.exclude("consumer", &["cluster", "transactional-id"])?;
        }
    }
    let mut subjects = Vec::new();
    for (prefix, permission) in [("allow", Permission::Allow), ("deny", Permission::Deny)] {
        let hosts = Some(options.values(&format!("{prefix}-host"))).filter(|it| !it.is_empty());
        for principal in principals(options, &format!("{prefix}-principal"))? {
            let hosts = hosts.as_deref().unwrap_or(&["*"]).iter();
            subjects.extend(hosts.map(|host| (principal, host.trim(), permission)));
        }
    }
    if patterns.is_empty() {
        return Err(ScriptError::Usage("a resource is required".to_owned()));
    }
    // Without a principal, Kafka would ignore these options, and remove every ACL of the resource.
    let narrowing = [
        "add",
        "operation",
        "producer",
        "consumer",
        "allow-host",
        "deny-host",
    ];
    if let Some(option) = narrowing
        .iter()
        .find(|it| subjects.is_empty() && options.has(it))
    {
        let message = format!("--{option} requires --allow-principal or --deny-principal");
        return Err(ScriptError::Usage(message));
    }
    let mut requested = BTreeMap::new();
    for pattern in patterns {
        let mut resource = ResponseResource {
            resource_type: pattern.0.code(),
            resource_name: pattern.1.to_owned(),
            pattern_type: pattern.2,
            acls: Vec::new(),
        };
        for operation in operations(options, pattern.0)? {
            let acls = subjects.iter().map(|it| ResponseAcl {
                principal: it.0.to_owned(),
                host: it.1.to_owned(),
                operation: operation.code(),
                permission_type: it.2.code(),
            });
            resource.acls.extend(acls);
        }
        // A resource without entries stands for all of its ACLs.
        if subjects.is_empty() || !resource.acls.is_empty() {
            requested.insert(*pattern, resource);
        }
    }
    Ok(requested)
}

/// Returns the ACLs that match `pattern`, or else all.
async fn describe(
    client: &mut Client,
    pattern: Option<Pattern<'_>>,
) -> Result<Vec<ResponseResource>> {
    let request = DescribeAclsRequest {
        resource_type_filter: pattern.map_or(ANY, |it| it.0.code()),
        resource_name_filter: pattern.map(|it| it.1.to_owned()),
        pattern_type_filter: pattern.map_or(ANY, |it| it.2),
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    let response = client.call(&Target::Any, &request, |it| {
        check(it.error_code, &it.error_message)
    });
    Ok(response.await?.resources)
}

async fn create(client: &mut Client, resource: ResponseResource) -> Result {
    let creations = resource.acls.into_iter().map(|it| AclCreation {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        resource_pattern_type: resource.pattern_type,
        principal: it.principal,
        host: it.host,
        operation: it.operation,
        permission_type: it.permission_type,
    });
    let creations = creations.collect();
    let request = CreateAclsRequest { creations };
    let created = client.call(&Target::Any, &request, |response| {
        (response.results.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    Ok(created.await.map(drop)?)
}

fn confirms_removal(resource: &ResponseResource) -> Result<bool> {
    let (filter, acls) = (pattern_text(resource), entries_text(&resource.acls));
    match resource.acls.is_empty() {
        true => print_line!(
            "Are you sure you want to delete all ACLs for resource filter `{filter}`? (y/n)"
        ),
        false => print_line!(
            "Are you sure you want to remove ACLs: \n {acls} from resource filter `{filter}`? (y/n)"
        ),
    }
    let mut line = String::new();
    match std::io::stdin().read_line(&mut line) {
        Ok(1..) => Ok(line.trim().eq_ignore_ascii_case("y")),
        _ => Err(ScriptError::Failed(
            "there is no input to confirm with; add --force".into(),
        )),
    }
}

/// Removes the entries of `resource`, or all of its ACLs if it has none.
async fn remove(client: &mut Client, resource: ResponseResource) -> Result {
    let all = AclFilter {
        resource_type_filter: resource.resource_type,
        resource_name_filter: Some(resource.resource_name),
        pattern_type_filter: resource.pattern_type,
        principal_filter: None,
        host_filter: None,
        operation: ANY,
        permission_type: ANY,
    };
    let filters = resource.acls.into_iter().map(|entry| AclFilter {
        principal_filter: Some(entry.principal),
        host_filter: Some(entry.host),
        operation: entry.operation,
        permission_type: entry.permission_type,
        ..all.clone()
    });
    let mut filters: Vec<AclFilter> = filters.collect();
    if filters.is_empty() {
        filters.push(all);
    }
    let request = DeleteAclsRequest { filters };
    let removed = client.call(&Target::Any, &request, |response| {
        response.filter_results.iter().try_for_each(|result| {
            check(result.error_code, &result.error_message)?;
            (result.matching_acls.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
        })
    });
    Ok(removed.await.map(drop)?)
}

fn pattern_text(resource: &ResponseResource) -> String {
    format!(
        "ResourcePattern(resourceType={}, name={}, patternType={})",
        ResourceType::from_code(resource.resource_type).map_or("UNKNOWN", ResourceType::name),
        resource.resource_name,
        match resource.pattern_type {
            ANY => "ANY",
            MATCH => "MATCH",
            code => PatternType::from_code(code).map_or("UNKNOWN", PatternType::name),
        },
    )
}

fn entry_text(entry: &ResponseAcl) -> String {
    format!(
        "(principal={}, host={}, operation={}, permissionType={})",
        entry.principal,
        entry.host,
        Operation::from_code(entry.operation).map_or("UNKNOWN", Operation::name),
        Permission::from_code(entry.permission_type).map_or("UNKNOWN", Permission::name),
    )
}

fn entries_text(entries: &[ResponseAcl]) -> String {
    let lines = entries
        .iter()
        .map(|it| ["\t", &entry_text(it), "\n"].concat());
    lines.collect()
}
