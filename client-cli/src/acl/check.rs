//! `trimaran acl check`: shows whether a principal may perform an operation, and which rule decides.

use clap::Args;
use trimaran_api::paths;
use trimaran_api::rest::security::{AclCheck, AclCheckReason, AclOperation, AuthorizerModeData};

use super::format_acls;
use super::rules::{Resources, parse_operation, parse_principal};
use crate::connection::ConnectionOptions;
use crate::failure::{Failure, Result};
use crate::output::{Printer, printable};

/// Arguments of `trimaran acl check`.
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 allowed, 1 denied or failed.")]
pub(super) struct CheckArguments {
    /// Who performs the operation: alice or User:alice. Default: the caller.
    #[arg(long, value_parser = parse_principal)]
    principal: Option<String>,
    /// The operation, such as read, write or describe-configs.
    #[arg(long, value_parser = parse_operation)]
    operation: AclOperation,
    #[command(flatten)]
    resource: Resources,
    /// The IP address that the principal connects from. Default: the caller's.
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
}

impl CheckArguments {
    pub(super) async fn run(self, options: &ConnectionOptions, printer: &mut Printer) -> Result {
        let (resource_type, name) = self.resource.at_most_one()?.ok_or_else(|| {
            Failure::usage(
                "name a resource: --topic, --group, --transactional-id, --subject or --cluster",
            )
        })?;
        let mut query = vec![
            ("operation", self.operation.to_string()),
            ("resource_type", resource_type.to_string()),
            ("resource_name", name.to_owned()),
        ];
        query.extend(self.principal.map(|principal| ("principal", principal)));
        query.extend(self.host.map(|host| ("host", host)));
        let check: AclCheck = options.connect()?.get(paths::ACL_CHECK, &query).await?;
        printer.result(&check, format_check)?;
        if check.allowed {
            Ok(())
        } else {
            Err(Failure::verdict(1))
        }
    }
}

fn format_check(check: &AclCheck) -> String {
    let (verdict, verb) = if check.allowed {
        ("ALLOWED", "may")
    } else {
        ("DENIED", "may not")
    };
    let mut text = printable(&format!(
        "{verdict}: {} from {} {verb} {} {} '{}'",
        check.principal,
        check.host,
        check.operation,
        check.resource_type.name().to_ascii_lowercase(),
        check.resource_name
    ));
    text.push('\n');
    if let Some(origin) = &check.origin {
        let origin = printable(origin);
        text.push_str(&format!(
            "It is a copy of topic '{origin}', so the principal also needs READ there.\n"
        ));
    }
    text.push_str(match check.reason {
        AclCheckReason::AuthorizerOff => "authorizer.mode is off, so everything is allowed.",
        AclCheckReason::SuperUser => "The principal is a super user.",
        AclCheckReason::AllowedByAcl => "This ACL allows it:",
        AclCheckReason::AllowEveryoneIfNoAclFound => {
            "The resource has no ACL, and allow.everyone.if.no.acl.found is true."
        }
        AclCheckReason::DeniedByAcl => {
            "This ACL denies it, and overrides every ACL that allows it:"
        }
        AclCheckReason::NoMatchingAcl => "No ACL allows it; see: trimaran acl add --help",
    });
    if let Some(acl) = &check.acl {
        text.push_str(&format!("\n{}", format_acls(std::slice::from_ref(acl))));
    }
    if !check.allowed && check.mode == AuthorizerModeData::Report {
        text.push_str("\nauthorizer.mode is report, so the broker only logs the denial.");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denial_shows_the_deciding_acl_and_the_report_mode() {
        let check = serde_json::from_value(serde_json::json!({
            "principal": "User:a", "host": "10.0.0.1", "operation": "WRITE",
            "resource_type": "TOPIC", "resource_name": "orders", "allowed": false,
            "reason": "denied_by_acl", "mode": "report",
            "acl": {
                "resource_type": "TOPIC", "resource_name": "or", "pattern_type": "PREFIXED",
                "principal": "User:*", "host": "*", "operation": "ALL", "permission": "DENY",
            },
        }));
        assert_eq!(
            format_check(&check.unwrap()),
            "DENIED: User:a from 10.0.0.1 may not WRITE topic 'orders'\n\
             This ACL denies it, and overrides every ACL that allows it:\n\
             PRINCIPAL  PERMISSION  OPERATION  RESOURCE  NAME  PATTERN   HOST\n\
             User:*     DENY        ALL        TOPIC     or    PREFIXED  *\n\
             authorizer.mode is report, so the broker only logs the denial."
        );
    }
}
