//! `trimaran profile`: stores the servers and the credentials of clusters under names.

mod file;
mod import;

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;
use trimaran_api::controller::ClusterStatus;
use trimaran_api::paths;
use trimaran_types::ClusterId;

pub(crate) use file::ProfileFile;

use crate::connection::{
    self, Connection, ConnectionOptions, Login, Material, Overrides, ServerAddress, Target,
};
use crate::failure::{Failure, Result};
use crate::output::{Printer, table};
use crate::password;
use file::Profile;

/// How long `profile add` waits for the cluster's id. Without it, the profile is bound at its first use.
const BIND_TIMEOUT: Duration = Duration::from_secs(3);

/// Arguments of `trimaran profile`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran profile add prod --server https://broker-1:8082 --ca-file ca.pem --user alice
  trimaran profile add staging --import client.properties
  trimaran topic list --profile prod
  trimaran profile use prod

Options take precedence, then environment variables, --profile, the development cluster of
this directory, and the default profile. A profile's credentials are sent only to its own servers.
A new profile is bound to the first cluster that responds, and https://HOST means port 443.
Profiles are stored in $XDG_CONFIG_HOME/trimaran/profiles.toml (default: ~/.config).")]
pub(crate) struct ProfileArguments {
    #[command(subcommand)]
    command: ProfileCommand,
}

#[derive(Debug, Subcommand)]
enum ProfileCommand {
    /// Store the connection options of this command under a name.
    Add {
        /// The profile's name.
        #[arg(value_parser = parse_name)]
        name: String,
        /// Take the settings that no option specifies from a Kafka client.properties file.
        #[arg(long, value_name = "FILE")]
        import: Option<PathBuf>,
        /// Replace an existing profile.
        #[arg(long)]
        force: bool,
    },
    /// Bind a profile to the cluster that its servers belong to now. Its commands then reject any other cluster.
    Bind {
        /// The profile's name.
        name: String,
    },
    /// List the profiles.
    #[command(visible_alias = "ls")]
    List,
    /// Show a profile without its secrets.
    Show {
        /// The profile's name. Default: the default profile.
        name: Option<String>,
    },
    /// Make a profile the default.
    Use {
        /// The profile's name.
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Have no default profile.
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Delete a profile.
    #[command(visible_alias = "rm")]
    Remove {
        /// The profile's name.
        name: String,
    },
}

impl ProfileArguments {
    pub(crate) async fn run(self, options: &ConnectionOptions, mut printer: Printer) -> Result {
        let mut file = ProfileFile::load()?;
        let (result, text) = match self.command {
            ProfileCommand::List => return list(&file, &mut printer),
            ProfileCommand::Bind { name } => {
                let cluster_id = fetch_cluster_id(file.target(&name)?).await?;
                ProfileFile::bind(&name, cluster_id)?;
                let result = json!({ "name": name, "cluster_id": cluster_id });
                return printer.result(&result, |_| {
                    format!("profile '{name}' is bound to the cluster {cluster_id}")
                });
            }
            ProfileCommand::Show { name } => {
                let name = name.or_else(|| file.default.clone()).ok_or_else(|| {
                    Failure::failed("there is no default profile").try_next("trimaran profile list")
                })?;
                return printer.result(&ProfileView::new(&file, &name)?, ProfileView::text);
            }
            ProfileCommand::Add {
                name,
                import,
                force,
            } => {
                if file.profiles.contains_key(&name) && !force {
                    return Err(Failure::failed(format!("profile '{name}' already exists"))
                        .try_next("the same command with --force, to replace it"));
                }
                let mut overrides = options.overrides()?;
                let mut guessed_from = None;
                if let Some(path) = import {
                    let (properties, has_servers) =
                        (import::read(&path)?, !overrides.servers.is_empty());
                    overrides = import::fill_from_file(overrides, &path, &properties)?;
                    guessed_from = (!has_servers).then_some(properties);
                }
                let mut profile = new_profile(overrides)?;
                profile.binds_at_first_use = true;
                file.profiles.insert(name.clone(), profile);
                if let Some(cluster_id) = try_cluster_id(file.target(&name)?).await {
                    if let Some(properties) = &guessed_from {
                        Box::pin(import::check_cluster(properties, cluster_id)).await?;
                    }
                    file.set_cluster_id(&name, cluster_id)?;
                }
                let view = ProfileView::new(&file, &name)?;
                let text = format!(
                    "{}\n\nTo test it: trimaran whoami --profile {name}\nTo make it the default: \
                     trimaran profile use {name}",
                    view.text()
                );
                (json!(view), text)
            }
            ProfileCommand::Use { name, .. } => {
                let text = match &name {
                    Some(name) => file
                        .profile(name)
                        .map(|_| format!("'{name}' is the default profile"))?,
                    None => "there is no default profile".to_owned(),
                };
                file.default = name;
                (json!({ "default": file.default }), text)
            }
            ProfileCommand::Remove { name } => {
                file.profile(&name)?;
                file.profiles.remove(&name);
                file.default.take_if(|default| *default == name);
                (
                    json!({ "removed": name }),
                    format!("profile '{name}' was removed"),
                )
            }
        };
        file.save_to(&ProfileFile::path()?)?;
        printer.result(&result, |_| text)
    }
}

/// Builds a profile from the options, and checks that its files are usable.
fn new_profile(mut overrides: Overrides) -> Result<Profile> {
    if overrides.servers.is_empty() {
        return Err(Failure::usage("a profile needs at least one server")
            .try_next("the same command with --server https://HOST:8082"));
    }
    for server in &mut overrides.servers {
        if let Some(standard) = server.on_https_port() {
            *server = standard;
        }
    }
    let (mut target, _) = overrides.apply_to(None);
    if let Some(server) = target.exposed_server() {
        return Err(Failure::usage(format!(
            "a profile's login is never sent to {}, which is not encrypted",
            server.url()
        ))
        .try_next(format!("--server https://{}", server.authority())));
    }
    let mut checked = target.clone();
    if let Some(Login::Password {
        user,
        password: password @ None,
    }) = &mut target.credentials.login
    {
        checked.credentials.login = None;
        if std::io::stderr().is_terminal() {
            let typed = password::prompt(&format!(
                "Password of {user} to store (empty: ask each time): "
            ))?;
            *password = (!typed.is_empty()).then(|| Material::inline(&typed));
        }
    }
    connection::http_client(&checked)?;
    Profile::from_target(target)
}

/// Fetches the cluster's id, if that is quick and needs no prompt for a password.
async fn try_cluster_id(target: Target) -> Option<ClusterId> {
    if matches!(
        target.credentials.login,
        Some(Login::Password { password: None, .. })
    ) {
        return None;
    }
    tokio::time::timeout(BIND_TIMEOUT, fetch_cluster_id(target))
        .await
        .ok()?
        .ok()
}

async fn fetch_cluster_id(mut target: Target) -> Result<ClusterId> {
    target.binding = None;
    let status: ClusterStatus = Connection::to_target(&target)?
        .get(paths::CLUSTER, &[])
        .await?;
    status
        .cluster_id
        .ok_or_else(|| Failure::failed("the server has not joined a cluster yet"))
}

fn list(file: &ProfileFile, printer: &mut Printer) -> Result {
    let views = file
        .profiles
        .keys()
        .map(|name| ProfileView::new(file, name));
    let views: Vec<ProfileView> = views.collect::<Result<_>>()?;
    printer.result(&json!({ "profiles": views }), |_| {
        if views.is_empty() {
            return "no profiles yet; try: trimaran profile add --help".to_owned();
        }
        let rows = views.iter().map(ProfileView::row).collect();
        table(&["PROFILE", "DEFAULT", "LOGIN", "SERVERS"], rows)
    })
}

/// A profile in which each secret is replaced with its location.
#[derive(Debug, Serialize)]
struct ProfileView {
    name: String,
    default: bool,
    servers: Vec<String>,
    cluster_id: Option<ClusterId>,
    ca: Option<String>,
    user: Option<String>,
    password: Option<String>,
    token: Option<String>,
    certificate: Option<String>,
}

impl ProfileView {
    fn new(file: &ProfileFile, name: &str) -> Result<Self> {
        let target = file.target(name)?;
        let (password, token) = match &target.credentials.login {
            Some(Login::Password { password, .. }) => (password.as_ref(), None),
            Some(Login::Token(token)) => (None, Some(token)),
            None => (None, None),
        };
        Ok(Self {
            name: name.to_owned(),
            default: file.default.as_deref() == Some(name),
            servers: target.servers.iter().map(ServerAddress::url).collect(),
            cluster_id: file.profile(name)?.cluster_id,
            ca: target.authorities.as_ref().map(Material::location),
            user: target.credentials.user().map(str::to_owned),
            password: password.map(Material::location),
            token: token.map(Material::location),
            certificate: target
                .credentials
                .certificate
                .as_ref()
                .map(Material::location),
        })
    }

    fn row(&self) -> Vec<String> {
        let login = match (&self.user, &self.token, &self.certificate) {
            (Some(user), ..) => user,
            (_, Some(_), _) => "(token)",
            (.., Some(_)) => "(certificate)",
            _ => "-",
        };
        let default = if self.default { "yes" } else { "-" };
        vec![
            self.name.clone(),
            default.to_owned(),
            login.to_owned(),
            self.servers.join(","),
        ]
    }

    fn text(&self) -> String {
        let name = format!(
            "{}{}",
            self.name,
            if self.default { " (default)" } else { "" }
        );
        let fields = [
            ("Profile:", Some(name)),
            ("Servers:", Some(self.servers.join(","))),
            (
                "Cluster:",
                self.cluster_id.as_ref().map(ClusterId::to_string),
            ),
            ("CA:", self.ca.clone()),
            ("User:", self.user.clone()),
            ("Password:", self.password.clone()),
            ("Token:", self.token.clone()),
            ("Certificate:", self.certificate.clone()),
        ];
        let lines = fields
            .into_iter()
            .filter_map(|(label, value)| Some(format!("{label:<14}{}", value?)));
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn parse_name(name: &str) -> Result<String, &'static str> {
    let is_legal = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_');
    if name.is_empty() || !name.chars().all(is_legal) {
        return Err("expected letters, digits and the characters . - _");
    }
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn alice_at(server: &str) -> Overrides {
        let mut overrides = Overrides {
            servers: vec![server.parse().unwrap()],
            ..Overrides::default()
        };
        overrides.credentials.login = Some(Login::Password {
            user: "alice".to_owned(),
            password: Some(Material::inline("hunter2")),
        });
        overrides
    }

    #[test]
    fn output_never_contains_the_password() {
        let mut file = ProfileFile::default();
        let profile = new_profile(alice_at("a:1")).unwrap();
        file.profiles.insert("prod".to_owned(), profile);
        let view = ProfileView::new(&file, "prod").unwrap();
        assert_eq!(view.row(), ["prod", "-", "alice", "https://a:1"]);
        let output = format!("{} {} {file:?}", view.text(), json!(view));
        assert!(!output.contains("hunter2"), "{output}");
    }

    #[test]
    fn unusable_profiles_are_rejected() {
        let mut missing_ca = alice_at("https://a:1");
        missing_ca.authorities = Some(Material::File("/nonexistent/ca.pem".into()));
        for (overrides, expected) in [
            (Overrides::default(), "at least one server"),
            (alice_at("http://a:1"), "not encrypted"),
            (missing_ca, "cannot read /nonexistent/ca.pem"),
        ] {
            let failure = new_profile(overrides).unwrap_err();
            assert!(failure.message().contains(expected), "{failure:?}");
        }
    }
}
