//! [`ConnectionOptions`]: the global options and environment variables that select a cluster and
//! log in to it.

use std::path::{Path, PathBuf};

use clap::Args;

use super::credentials::{Credentials, Login, Material};
use super::target::Overrides;
use super::{Connection, ServerAddress, Target, probes};
use crate::dev;
use crate::failure::{Failure, Result};
use crate::output::notice;
use crate::profile::ProfileFile;

/// The cluster to connect to, and the credentials for it.
// Only `--server` lets clap read its variable. The others depend on each other, and clap would show
// their values in `--help`.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Connection options")]
pub(crate) struct ConnectionOptions {
    /// Brokers to connect to, comma-separated; one is enough to reach the whole cluster. Default:
    /// those of --profile, of the development cluster in this directory or a parent, which must be running,
    /// or of the default profile, otherwise http://127.0.0.1:8082.
    #[arg(
        short,
        long = "server",
        global = true,
        env = "TRIMARAN_SERVER",
        value_delimiter = ',',
        value_name = "URL"
    )]
    pub(crate) servers: Vec<ServerAddress>,
    /// Use the servers and credentials of this profile; see 'trimaran profile' [env:
    /// TRIMARAN_PROFILE].
    #[arg(long, global = true, value_name = "NAME")]
    profile: Option<String>,
    /// The CA certificates to trust, in PEM format. Default: the system's [env: TRIMARAN_CA_FILE].
    #[arg(long, global = true, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Log in as this user. The password comes from --password-file, TRIMARAN_PASSWORD or a prompt
    /// [env: TRIMARAN_USER].
    #[arg(long, global = true, value_name = "NAME")]
    user: Option<String>,
    /// A file with the password to log in with [env: TRIMARAN_PASSWORD_FILE].
    #[arg(long, global = true, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Log in with the bearer token in this file [env: TRIMARAN_TOKEN_FILE, or the token itself in
    /// TRIMARAN_TOKEN].
    #[arg(long, global = true, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Present this client certificate: a PEM file with the key and the chain [env:
    /// TRIMARAN_CERT_FILE].
    #[arg(long, global = true, value_name = "FILE")]
    cert_file: Option<PathBuf>,
    /// Whether the command deletes or overwrites something.
    #[arg(skip)]
    pub(crate) is_destructive: bool,
    /// Whether to name the cluster before the command acts on it.
    #[arg(skip)]
    pub(crate) names_cluster: bool,
}

impl ConnectionOptions {
    /// Connects to the selected cluster. It may prompt for a password.
    pub(crate) fn connect(&self) -> Result<Connection> {
        Connection::to_target(&self.selected_target()?)
    }

    /// Connects to the selected cluster, unless that needs a prompt for a password.
    pub(crate) fn connect_without_prompt(&self) -> Result<Option<Connection>> {
        let target = self.selected_target()?;
        let needs_prompt = matches!(
            target.credentials.login,
            Some(Login::Password { password: None, .. })
        );
        (!needs_prompt)
            .then(|| Connection::to_target(&target))
            .transpose()
    }

    fn selected_target(&self) -> Result<Target> {
        let overrides = self.overrides()?;
        let (stored, label) = stored_target(&overrides)?.unzip();
        let label = label.filter(|_| {
            stored
                .as_ref()
                .is_some_and(|stored| stored.covers(&overrides.servers))
        });
        if let Some(profile) = overrides
            .profile
            .as_ref()
            .filter(|_| self.is_destructive && label.is_none())
        {
            let message = format!(
                "--server or TRIMARAN_SERVER names a server that is not in profile '{profile}'; nothing was changed"
            );
            return Err(Failure::usage(message).try_next("name the cluster with only one of them"));
        }
        let (mut target, warnings) = overrides.apply_to(stored);
        probes::choose_https_ports(&mut target);
        if let Some(server) = target.servers.first().filter(|_| self.names_cluster) {
            let label = label.map(|label| format!(" ({label})")).unwrap_or_default();
            notice(&format!("cluster: {}{label}", server.url()));
        }
        for warning in warnings {
            notice(&format!("warning: {warning}"));
        }
        Ok(target)
    }

    /// Combines the options with the environment variables.
    pub(crate) fn overrides(&self) -> Result<Overrides> {
        self.overrides_with(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn overrides_with(&self, variable: impl Fn(&str) -> Option<String>) -> Result<Overrides> {
        let file_option = |option: &Option<PathBuf>| option.clone().map(Material::File);
        let file_variable = |name: &str| variable(name).map(|path| Material::File(path.into()));
        let secret_variable = |name: &str| {
            let inline = variable(name).map(|value| Material::inline(&value));
            inline.or_else(|| file_variable(&format!("{name}_FILE")))
        };
        let password =
            file_option(&self.password_file).or_else(|| secret_variable("TRIMARAN_PASSWORD"));
        let names_identity =
            self.user.is_some() || self.token_file.is_some() || self.cert_file.is_some();
        // A login from the environment would take precedence over --cert-file at the broker.
        let (user, token) = if names_identity {
            (self.user.clone(), file_option(&self.token_file))
        } else {
            (variable("TRIMARAN_USER"), secret_variable("TRIMARAN_TOKEN"))
        };
        let login = match (user, token) {
            (Some(_), Some(_)) => {
                return Err(Failure::usage("both a user and a token are set").try_next(
                    "only one of --user (TRIMARAN_USER) and --token-file (TRIMARAN_TOKEN)",
                ));
            }
            (Some(user), None) => Some(Login::Password {
                user,
                password: password.clone(),
            }),
            (None, token) => token.map(Login::Token),
        };
        let certificate =
            file_option(&self.cert_file).or_else(|| file_variable("TRIMARAN_CERT_FILE"));
        Ok(Overrides {
            servers: self.servers.clone(),
            profile: (self.profile.clone()).or_else(|| variable("TRIMARAN_PROFILE")),
            authorities: file_option(&self.ca_file).or_else(|| file_variable("TRIMARAN_CA_FILE")),
            credentials: Credentials { login, certificate },
            password,
        })
    }
}

/// Returns the profile or the development cluster that applies, and a name for it.
fn stored_target(overrides: &Overrides) -> Result<Option<(Target, String)>> {
    if let Some(name) = &overrides.profile {
        return Ok(Some((
            ProfileFile::load()?.target(name)?,
            format!("profile '{name}'"),
        )));
    }
    let mut running = dev::running_targets(Path::new(".")).into_iter();
    if let Some(target) = running.find(|target| target.covers(&overrides.servers)) {
        return Ok(Some((
            target,
            "the development cluster of this directory".to_owned(),
        )));
    }
    if overrides.servers.is_empty() {
        dev::reject_stopped_cluster(Path::new("."))?;
    }
    let default =
        ProfileFile::load_default_target()?.filter(|target| target.covers(&overrides.servers));
    Ok(default.map(|target| {
        let label = target.origin.clone().unwrap_or_default();
        (target, label)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overrides(options: &ConnectionOptions, variables: &[(&str, &str)]) -> Result<Overrides> {
        options.overrides_with(|name| {
            let entry = variables.iter().find(|(key, _)| *key == name);
            entry.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn options_take_precedence_over_the_environment() {
        let options = ConnectionOptions {
            user: Some("alice".to_owned()),
            password_file: Some("secret".into()),
            ca_file: Some("own.pem".into()),
            ..ConnectionOptions::default()
        };
        let variables = [
            ("TRIMARAN_TOKEN", "t"),
            ("TRIMARAN_PASSWORD", "p"),
            ("TRIMARAN_CA_FILE", "other.pem"),
            ("TRIMARAN_PROFILE", "prod"),
        ];
        let overrides = overrides(&options, &variables).unwrap();
        let login = Login::Password {
            user: "alice".to_owned(),
            password: Some(Material::File("secret".into())),
        };
        assert_eq!(overrides.credentials.login, Some(login));
        assert_eq!(
            overrides.authorities,
            Some(Material::File("own.pem".into()))
        );
        assert_eq!(overrides.profile.as_deref(), Some("prod"));
    }

    #[test]
    fn certificate_option_replaces_a_login_from_the_environment() {
        let options = ConnectionOptions {
            cert_file: Some("alice.pem".into()),
            ..ConnectionOptions::default()
        };
        let overrides = overrides(&options, &[("TRIMARAN_USER", "admin")]).unwrap();
        assert_eq!(overrides.credentials.login, None);
    }

    #[test]
    fn user_and_token_exclude_each_other() {
        let options = ConnectionOptions::default();
        let token = overrides(&options, &[("TRIMARAN_TOKEN_FILE", "t")]).unwrap();
        let expected = Login::Token(Material::File("t".into()));
        assert_eq!(token.credentials.login, Some(expected));
        let both = [("TRIMARAN_USER", "a"), ("TRIMARAN_TOKEN", "t")];
        assert!(overrides(&options, &both).is_err());
    }
}
