//! `trimaran token`: issues, lists and revokes the scoped tokens of the native HTTP API.

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use reqwest::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::tokens::{IssueTokenBody, TokenData, TokenList, TokenPermission};
use trimaran_types::TopicName;

use crate::connection::{Connection, ConnectionOptions};
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, notice, table, timestamp};

/// The number of hexadecimal digits in a token's id.
const ID_DIGITS: usize = 32;

/// Arguments of `trimaran token`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran token create --topic orders --read --key 7
  trimaran token create --topic-prefix webhooks. --write --expires-in 90d

A token is valid only for /v1/topics/TOPIC/records, as 'Authorization: Bearer TOKEN' or as
'?access_token=TOKEN'. It never allows more than its issuer's current ACLs.")]
pub(crate) struct TokenArguments {
    #[command(subcommand)]
    command: TokenCommand,
}

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Issue a token, and print it once.
    Create(CreateArguments),
    /// List your tokens, or all tokens if you may describe the cluster.
    #[command(visible_alias = "ls")]
    List,
    /// Revoke a token, and end its open streams.
    Revoke {
        /// The token's id, which 'trimaran token list' shows.
        id: String,
    },
}

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("scope").required(true)))]
#[command(group(ArgGroup::new("permission").required(true)))]
struct CreateArguments {
    /// Limit the token to this topic.
    #[arg(long, group = "scope")]
    topic: Option<TopicName>,
    /// Limit the token to the topics whose names start with this text.
    #[arg(long, group = "scope", value_name = "PREFIX")]
    topic_prefix: Option<String>,
    /// Allow reading records.
    #[arg(long, group = "permission")]
    read: bool,
    /// Allow writing records.
    #[arg(long, group = "permission")]
    write: bool,
    /// Limit the token to the records with this key.
    #[arg(long)]
    key: Option<String>,
    /// The token's lifetime, such as 15m or 90d, and at most 10 years.
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = crate::units::parse_duration)]
    expires_in: Duration,
}

impl TokenArguments {
    pub(crate) async fn run(self, options: &ConnectionOptions, mut printer: Printer) -> Result {
        match self.command {
            TokenCommand::Create(arguments) => arguments.run(&options.connect()?, printer).await,
            TokenCommand::List => {
                let list: TokenList = options.connect()?.get(paths::TOKENS, &[]).await?;
                printer.result(&list, |list| format_tokens(&list.tokens))
            }
            TokenCommand::Revoke { id } => {
                check_id(&id)?;
                let path = paths::fill(paths::TOKEN, &[&id]);
                let connection = options.connect()?;
                connection
                    .send_mutation::<(), ()>(Method::DELETE, &path, None)
                    .await?;
                printer.result(&json!({ "revoked": id }), |_| {
                    format!("token {id} was revoked")
                })
            }
        }
    }
}

impl CreateArguments {
    /// Prints only the token to standard output, so that a script can capture it.
    async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let body = IssueTokenBody {
            topic: self.topic,
            topic_prefix: self.topic_prefix,
            permission: if self.write {
                TokenPermission::Write
            } else {
                TokenPermission::Read
            },
            key: self.key,
            expires_in_ms: Some(self.expires_in.as_millis().try_into().unwrap_or(u64::MAX)),
        };
        let issued: TokenData = connection
            .send_mutation(Method::POST, paths::TOKENS, Some(&body))
            .await?;
        let Some(token) = &issued.token else {
            return Err(Failure::failed("the response contains no token"));
        };
        if matches!(printer.format(), OutputFormat::Table) {
            notice(&format!(
                "{}\nThe token is shown only now. To revoke it: trimaran token revoke {}",
                format_tokens(std::slice::from_ref(&issued)),
                issued.id
            ));
        }
        printer.result(&issued, |_| token.clone())
    }
}

/// Rejects anything but an id. The text may be the token itself, so it must reach neither a URL nor
/// an error message, as it would with clap's validation.
fn check_id(id: &str) -> Result {
    if id.len() == ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(());
    }
    let message = format!("expected a token's id, which has {ID_DIGITS} hexadecimal digits");
    Err(Failure::usage(message).try_next("trimaran token list"))
}

fn format_tokens(tokens: &[TokenData]) -> String {
    if tokens.is_empty() {
        return "no tokens; try: trimaran token create --topic TOPIC --read".to_owned();
    }
    let header = ["ID", "ISSUER", "PERMISSION", "TOPIC", "KEY", "EXPIRES"];
    table(&header, tokens.iter().map(row).collect())
}

fn row(token: &TokenData) -> Vec<String> {
    let permission = match token.permission {
        TokenPermission::Read => "read",
        TokenPermission::Write => "write",
    };
    let topics = match &token.topic_prefix {
        Some(prefix) => format!("{prefix}*"),
        None => token.topic.clone().unwrap_or_default(),
    };
    vec![
        token.id.clone(),
        token.issuer.clone(),
        permission.to_owned(),
        topics,
        token.key.as_deref().unwrap_or("-").to_owned(),
        timestamp(Some(token.expires_at)),
    ]
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::arguments::Arguments;

    #[test]
    fn create_needs_one_scope_and_one_permission() {
        for (options, is_valid) in [
            ("--topic t --read", true),
            ("--topic-prefix t --write --key 7 --expires-in 90d", true),
            ("--topic t", false),
            ("--read", false),
            ("--topic t --read --write", false),
            ("--topic t --topic-prefix t --read", false),
        ] {
            let line = format!("trimaran token create {options}");
            let parsed = Arguments::try_parse_from(line.split(' '));
            assert_eq!(parsed.is_ok(), is_valid, "{line}");
        }
    }

    #[test]
    fn token_given_as_an_id_is_rejected_without_being_shown() {
        assert_eq!(check_id(&"0f".repeat(16)), Ok(()));
        let failure = check_id("trm_secret").unwrap_err();
        assert!(!format!("{failure:?}").contains("secret"));
    }
}
