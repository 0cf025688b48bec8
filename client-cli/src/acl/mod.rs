//! `trimaran acl`: manages the access control lists, and explains their decisions.

mod check;
mod rules;

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::json;
use trimaran_api::rest::ResourceList;
use trimaran_api::rest::security::{
    AclBinding, AclData, AclPatternType, AclPermission, CreateAclsBody, DeletedAcls,
};

use crate::confirmation::confirm;
use crate::connection::{Connection, ConnectionOptions};
use crate::failure::{Failure, Result};
use crate::output::{Printer, notice, table};
use check::CheckArguments;
use rules::{Resources, Rules, parse_principal};

/// Arguments of `trimaran acl`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran acl add --principal alice --producer --topic orders
  trimaran acl list --topic orders
  trimaran acl check --principal alice --operation write --topic orders
  trimaran acl remove --principal alice")]
pub(crate) struct AclArguments {
    #[command(subcommand)]
    command: AclCommand,
}

#[derive(Debug, Subcommand)]
enum AclCommand {
    /// Allow or deny operations.
    #[command(after_help = "Examples:
  trimaran acl add --principal alice --producer --topic orders
  trimaran acl add --principal bob --consumer --topic orders --group billing
  trimaran acl add --principal alice --operation read,write --subject orders-value
  trimaran acl add --principal carol --operation all --topic team- --group team- --prefix
  trimaran acl add --principal monitor --operation describe --cluster --host 10.0.0.0/8
  trimaran acl add --principal '*' --operation delete --topic orders --deny")]
    Add(Rules),
    /// List all ACLs, or those that apply to a principal or a resource, also through a prefix or a
    /// wildcard.
    #[command(visible_alias = "ls")]
    List {
        /// Show the ACLs that apply to this principal. (--user is for logging in.)
        #[arg(long, value_parser = parse_principal)]
        principal: Option<String>,
        #[command(flatten)]
        resource: Resources,
    },
    /// Remove ACLs.
    #[command(
        visible_alias = "rm",
        after_help = "With a principal, a resource, and a role or an \
        operation, this removes exactly the ACLs that 'add' creates from the same options. Fewer \
        options are a filter: the command shows the matching ACLs and asks for confirmation.

Examples:
  trimaran acl remove --principal alice --producer --topic orders
  trimaran acl remove --principal alice --yes"
    )]
    Remove {
        #[command(flatten)]
        rules: Rules,
        /// Remove all ACLs that match a filter, without confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Show whether a principal may perform an operation, and which rule decides.
    Check(CheckArguments),
}

impl AclArguments {
    pub(crate) async fn run(self, options: &ConnectionOptions, mut printer: Printer) -> Result {
        match self.command {
            AclCommand::Add(rules) => {
                rules.validate_for_creation()?;
                let added = add(&options.connect()?, &rules).await?;
                printer.result(&json!({ "added": added }), |_| {
                    format!("added:\n{}", format_acls(&added))
                })
            }
            AclCommand::List {
                principal,
                resource,
            } => {
                let query = match resource.at_most_one()? {
                    Some((resource_type, name)) => vec![
                        ("resource_type", resource_type.to_string()),
                        ("resource_name", name.to_owned()),
                        ("pattern_type", AclPatternType::Match.to_string()),
                    ],
                    None => Vec::new(),
                };
                let mut acls = fetch(&options.connect()?, &query).await?;
                if let Some(principal) = principal {
                    acls.retain(|acl| acl.principal == principal || acl.principal == "User:*");
                }
                printer.result(&json!({ "acls": acls }), |_| match &acls[..] {
                    [] => "no ACLs; see: trimaran acl add --help".to_owned(),
                    acls => format_acls(acls),
                })
            }
            AclCommand::Remove { rules, yes } => {
                let removed = remove(&options.connect()?, &rules, yes).await?;
                printer.result(&json!({ "removed": removed }), |_| {
                    format!("removed:\n{}", format_acls(&removed))
                })
            }
            AclCommand::Check(arguments) => arguments.run(options, &mut printer).await,
        }
    }
}

async fn acls_path(connection: &Connection) -> Result<String> {
    Ok(format!(
        "v3/clusters/{}/acls",
        connection.cluster_id().await?
    ))
}

async fn fetch(connection: &Connection, query: &[(&str, String)]) -> Result<Vec<AclBinding>> {
    let list: ResourceList<AclData> = connection.get(&acls_path(connection).await?, query).await?;
    Ok(list.data.into_iter().map(AclBinding::from).collect())
}

async fn add(connection: &Connection, rules: &Rules) -> Result<Vec<AclBinding>> {
    for principal in rules
        .principals
        .iter()
        .filter(|it| !it.starts_with("User:"))
    {
        notice(&format!(
            "warning: no client matches {principal}, because the principal of every login starts with 'User:'"
        ));
    }
    let path = format!("{}:batch", acls_path(connection).await?);
    let body = CreateAclsBody {
        data: rules.expand(),
    };
    connection
        .send_mutation::<_, ()>(Method::POST, &path, Some(&body))
        .await?;
    Ok(body.data)
}

/// Deletes the ACLs one by one, so that an ACL that is added after the confirmation stays.
async fn remove(
    connection: &Connection,
    rules: &Rules,
    is_confirmed: bool,
) -> Result<Vec<AclBinding>> {
    let mut acls = rules.expand();
    if !rules.is_exact() {
        acls = fetch(connection, &[]).await?;
        acls.retain(|acl| rules.matches(acl));
        if !acls.is_empty() && !is_confirmed {
            confirm_removal(&acls)?;
        }
    }
    // Denials go last, so that no intermediate state allows more than the first or the last.
    acls.sort_by_key(|acl| acl.permission == AclPermission::Deny);
    let path = acls_path(connection).await?;
    let mut removed = Vec::new();
    for acl in &acls {
        match connection
            .delete_matching::<DeletedAcls>(&path, &exact_query(acl))
            .await
        {
            Ok(deleted) => removed.extend(deleted.data.into_iter().map(AclBinding::from)),
            Err(failure) if removed.is_empty() => return Err(failure),
            Err(failure) => {
                let note = format!(
                    "These ACLs were already removed:\n{}",
                    format_acls(&removed)
                );
                return Err(failure.with_note(note));
            }
        }
    }
    if removed.is_empty() {
        return Err(
            Failure::failed("no ACL matches, so nothing was removed").try_next("trimaran acl list")
        );
    }
    Ok(removed)
}

fn exact_query(acl: &AclBinding) -> [(&'static str, String); 7] {
    [
        ("resource_type", acl.resource_type.to_string()),
        ("resource_name", acl.resource_name.clone()),
        ("pattern_type", acl.pattern_type.to_string()),
        ("principal", acl.principal.clone()),
        ("host", acl.host.clone()),
        ("operation", acl.operation.to_string()),
        ("permission", acl.permission.to_string()),
    ]
}

fn confirm_removal(acls: &[AclBinding]) -> Result {
    let count = acls.len();
    let question = format!("{}\nRemove all of these ({count})?", format_acls(acls));
    match confirm(&question) {
        Some(true) => Ok(()),
        Some(false) => Err(Failure::failed("nothing was removed")),
        None => Err(Failure::usage(format!(
            "removing ACLs by a filter needs confirmation; matches: {count}"
        ))
        .try_next("the same command with --yes")
        .with_note(format_acls(acls))),
    }
}

fn format_acls(acls: &[AclBinding]) -> String {
    let row = |acl: &AclBinding| {
        vec![
            acl.principal.clone(),
            acl.permission.to_string(),
            acl.operation.to_string(),
            acl.resource_type.to_string(),
            acl.resource_name.clone(),
            acl.pattern_type.to_string(),
            acl.host.clone(),
        ]
    };
    let header = [
        "PRINCIPAL",
        "PERMISSION",
        "OPERATION",
        "RESOURCE",
        "NAME",
        "PATTERN",
        "HOST",
    ];
    table(&header, acls.iter().map(row).collect())
}
