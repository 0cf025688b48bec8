//! `trimaran user`: manages the users that log in with a password.

use std::io::IsTerminal as _;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::security::{Password, SetUserBody, UserData, UserList, UserMechanism};

use crate::connection::{Connection, ConnectionOptions, escape_segment};
use crate::failure::{Failure, Result};
use crate::output::{Printer, table};
use crate::{files, password};

/// Arguments of `trimaran user`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran user create alice                (prompts for the password)
  trimaran user create billing --generate
  trimaran user password alice --password-stdin < password.txt

The same password works for SASL SCRAM, SASL PLAIN and HTTP Basic. A new user can do nothing until
'trimaran acl add' allows it.")]
pub(crate) struct UserArguments {
    #[command(subcommand)]
    command: UserCommand,
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// Create a user.
    Create(PasswordArguments),
    /// Change a user's password.
    Password(PasswordArguments),
    /// List all users.
    #[command(visible_alias = "ls")]
    List,
    /// Show a user's SCRAM mechanisms.
    Describe {
        /// The user's name.
        #[arg(value_parser = parse_name)]
        name: String,
    },
    /// Delete a user and close the user's connections. ACLs and quotas remain.
    #[command(visible_alias = "rm")]
    Delete {
        /// The user's name.
        #[arg(value_parser = parse_name)]
        name: String,
    },
}

#[derive(Debug, Args)]
struct PasswordArguments {
    /// The user's name.
    #[arg(value_parser = parse_name)]
    name: String,
    /// Generate a random password, and print it once.
    #[arg(long, group = "source")]
    generate: bool,
    /// Read the new password from standard input.
    #[arg(long, group = "source")]
    password_stdin: bool,
    /// Read the new password from this file. (--password-file is for logging in.)
    #[arg(long, group = "source", value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    /// SCRAM-SHA-256, SCRAM-SHA-512, or both, comma-separated. Default: the user's current ones,
    /// otherwise both.
    #[arg(long = "mechanism", value_name = "MECHANISM", value_delimiter = ',', value_parser = parse_mechanism)]
    mechanisms: Vec<UserMechanism>,
    /// The number of PBKDF2 iterations. Default: the user's current number, otherwise 4096.
    #[arg(long, value_parser = clap::value_parser!(u32).range(4096..=16384))]
    iterations: Option<u32>,
}

impl UserArguments {
    pub(crate) async fn run(self, options: &ConnectionOptions, mut printer: Printer) -> Result {
        if let UserCommand::Create(arguments) | UserCommand::Password(arguments) = &self.command {
            arguments.check_source()?;
        }
        let connection = &options.connect()?;
        match self.command {
            UserCommand::Create(arguments) => {
                let name = &arguments.name;
                if fetch_user(connection, name).await?.is_some() {
                    return Err(Failure::failed(format!("user '{name}' already exists"))
                        .try_next(format!("trimaran user password {name}")));
                }
                arguments.set_password(connection, None, &mut printer).await
            }
            UserCommand::Password(arguments) => {
                let current = require_user(connection, &arguments.name).await?;
                arguments
                    .set_password(connection, Some(&current), &mut printer)
                    .await
            }
            UserCommand::List => {
                let list: UserList = connection.get(paths::USERS, &[]).await?;
                printer.result(&list, |list| format_users(&list.users))
            }
            UserCommand::Describe { name } => {
                let user = require_user(connection, &name).await?;
                printer.result(&user, |user| format_users(std::slice::from_ref(user)))
            }
            UserCommand::Delete { name } => {
                let path = user_path(&name);
                connection
                    .send_mutation::<(), ()>(Method::DELETE, &path, None)
                    .await?;
                printer.result(&json!({ "deleted": name }), |_| {
                    format!(
                        "user '{name}' was deleted\nA new user of this name would inherit its \
                         ACLs: trimaran acl remove --principal {name}"
                    )
                })
            }
        }
    }
}

impl PasswordArguments {
    /// Fails if the password would need a prompt, but there is no terminal.
    fn check_source(&self) -> Result {
        let has_source = self.generate || self.password_stdin || self.new_password_file.is_some();
        if has_source || (std::io::stdin().is_terminal() && std::io::stderr().is_terminal()) {
            return Ok(());
        }
        Err(
            Failure::usage("there is no terminal to prompt for the new password")
                .try_next("--generate, --password-stdin or --new-password-file FILE"),
        )
    }

    fn read_password(&self) -> Result<String> {
        let password = if self.generate {
            password::generate()
        } else if let Some(path) = &self.new_password_file {
            files::read_value(path)?
        } else if self.password_stdin {
            files::read_value_from(std::io::stdin())
                .map_err(|error| Failure::failed(format!("cannot read standard input: {error}")))?
        } else {
            let typed = password::prompt(&format!("New password for {}: ", self.name))?;
            if typed != password::prompt("Repeat it: ")? {
                return Err(Failure::failed("the passwords differ"));
            }
            typed
        };
        if password.is_empty() || password.contains(['\r', '\n']) {
            return Err(Failure::failed(
                "the password must be one line that is not empty",
            ));
        }
        Ok(password)
    }

    /// Builds the request, which keeps the parameters of the `current` credentials by default.
    fn body(&self, password: String, current: Option<&UserData>) -> SetUserBody {
        let credentials = current.iter().flat_map(|user| &user.credentials);
        let mut mechanisms = self.mechanisms.clone();
        if mechanisms.is_empty() {
            mechanisms.extend(credentials.clone().map(|it| it.mechanism));
        }
        let iterations = self
            .iterations
            .or(credentials.map(|it| it.iterations).max());
        SetUserBody {
            password: Password(password),
            mechanisms: (!mechanisms.is_empty()).then_some(mechanisms),
            iterations: iterations.map(i64::from),
        }
    }

    async fn set_password(
        &self,
        connection: &Connection,
        current: Option<&UserData>,
        printer: &mut Printer,
    ) -> Result {
        let name = &self.name;
        let body = self.body(self.read_password()?, current);
        let path = user_path(name);
        let user: UserData = connection
            .send_mutation(Method::PUT, &path, Some(&body))
            .await?;
        let mut result = json!({ "user": user.name, "credentials": user.credentials });
        let mut text = match current {
            Some(_) => format!("the password of '{name}' was changed"),
            None => format!("user '{name}' was created"),
        };
        if self.generate {
            result["password"] = json!(body.password);
            text.push_str(&format!("\nPassword (shown only now): {}", body.password.0));
        }
        if current.is_none() {
            text.push_str(&format!(
                "\nTo grant access: trimaran acl add --principal {name} --producer --topic TOPIC"
            ));
        }
        printer.result(&result, |_| text)
    }
}

fn user_path(name: &str) -> String {
    paths::fill(paths::USER, &[&escape_segment(name)])
}

async fn fetch_user(connection: &Connection, name: &str) -> Result<Option<UserData>> {
    connection.get_optional(&user_path(name), &[]).await
}

async fn require_user(connection: &Connection, name: &str) -> Result<UserData> {
    fetch_user(connection, name).await?.ok_or_else(|| {
        Failure::failed(format!("user '{name}' does not exist")).try_next("trimaran user list")
    })
}

fn format_users(users: &[UserData]) -> String {
    if users.is_empty() {
        return "no users yet; try: trimaran user create alice".to_owned();
    }
    let rows = users.iter().map(|user| {
        let mechanisms = user.credentials.iter().map(|it| it.mechanism.to_string());
        let iterations = user.credentials.iter().map(|it| it.iterations.to_string());
        vec![
            user.name.clone(),
            mechanisms.collect::<Vec<_>>().join(","),
            iterations.collect::<Vec<_>>().join(","),
        ]
    });
    table(&["USER", "MECHANISMS", "ITERATIONS"], rows.collect())
}

fn parse_name(name: &str) -> Result<String, &'static str> {
    match name {
        // A URL cannot hold these as a path segment.
        "" | "." | ".." => Err("expected a user name"),
        _ if name.starts_with("User:") => Err("expected the name without the prefix 'User:'"),
        _ => Ok(name.to_owned()),
    }
}

fn parse_mechanism(name: &str) -> Result<UserMechanism, &'static str> {
    UserMechanism::from_name(name).ok_or("expected SCRAM-SHA-256 or SCRAM-SHA-512")
}

#[cfg(test)]
mod tests {
    use trimaran_api::rest::security::CredentialData;

    use super::*;

    fn arguments() -> PasswordArguments {
        PasswordArguments {
            name: "alice".to_owned(),
            generate: false,
            password_stdin: false,
            new_password_file: None,
            mechanisms: Vec::new(),
            iterations: None,
        }
    }

    #[test]
    fn password_change_keeps_the_mechanisms_and_iterations() {
        let current = UserData {
            name: "alice".to_owned(),
            credentials: vec![CredentialData {
                mechanism: UserMechanism::Sha512,
                iterations: 8192,
            }],
        };
        let body = |current| json!(arguments().body("p".to_owned(), current));
        assert_eq!(body(None), json!({ "password": "p" }));
        assert_eq!(
            body(Some(&current)),
            json!({ "password": "p", "mechanisms": ["SCRAM-SHA-512"], "iterations": 8192 })
        );
    }

    #[test]
    fn password_file_must_hold_exactly_one_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let arguments = PasswordArguments {
            new_password_file: Some(file.path().to_owned()),
            ..arguments()
        };
        for (content, expected) in [(" a b\n", Some(" a b")), ("\n", None), ("a\nb\n", None)] {
            std::fs::write(file.path(), content).unwrap();
            assert_eq!(arguments.read_password().ok().as_deref(), expected);
        }
    }
}
