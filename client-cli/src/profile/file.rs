//! [`ProfileFile`]: the TOML file that stores the profiles of the current user.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use trimaran_security::Secret;
use trimaran_types::ClusterId;

use crate::connection::{Binding, Credentials, Login, Material, ServerAddress, Target};
use crate::failure::{Failure, Result};
use crate::files::{self, Readers};

/// All profiles, and the name of the default one.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProfileFile {
    pub(crate) default: Option<String>,
    #[serde(default)]
    pub(super) profiles: BTreeMap<String, Profile>,
}

/// The stored form of a [`Target`]. A field with the suffix `_file` is an absolute path, and takes
/// precedence over its inline form.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Profile {
    servers: Vec<String>,
    /// The cluster that the servers must belong to. The profiles of earlier releases have none.
    pub(super) cluster_id: Option<ClusterId>,
    /// Whether the first server that responds determines `cluster_id`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) binds_at_first_use: bool,
    ca_file: Option<PathBuf>,
    ca: Option<Secret>,
    cert_file: Option<PathBuf>,
    cert: Option<Secret>,
    user: Option<String>,
    password_file: Option<PathBuf>,
    password: Option<Secret>,
    token_file: Option<PathBuf>,
    token: Option<Secret>,
}

impl ProfileFile {
    /// Returns the file's path under `XDG_CONFIG_HOME`, or under `~/.config`.
    pub(super) fn path() -> Result<PathBuf> {
        let absolute = |name| {
            std::env::var_os(name)
                .map(PathBuf::from)
                .filter(|path| path.is_absolute())
        };
        let directory =
            absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")));
        let directory = directory.ok_or_else(|| {
            Failure::failed("profiles need a configuration directory")
                .try_next("set XDG_CONFIG_HOME or HOME")
        })?;
        Ok(directory.join("trimaran").join("profiles.toml"))
    }

    /// Reads the current user's profiles.
    pub(crate) fn load() -> Result<Self> {
        Self::load_from(&Self::path()?)
    }

    /// Returns the default profile, if there is one. A user without a home directory has none.
    pub(crate) fn load_default_target() -> Result<Option<Target>> {
        let Ok(path) = Self::path() else {
            return Ok(None);
        };
        let file = Self::load_from(&path)?;
        file.default
            .as_ref()
            .map(|name| file.target(name))
            .transpose()
    }

    fn load_from(path: &Path) -> Result<Self> {
        if !path.exists() {
            return Ok(Self::default());
        }
        let text = files::read_value(path)?;
        // The parser's message quotes the line, which may contain a password.
        toml::from_str(&text).map_err(|error| {
            let before = text.get(..error.span().map_or(0, |span| span.start));
            let line = before.unwrap_or_default().matches('\n').count() + 1;
            Failure::failed(format!(
                "{} is invalid at line {line}: it has a syntax error, an unknown or missing key, \
                 or a value of the wrong type",
                path.display()
            ))
            .try_next("correct the line, or delete the file and use: trimaran profile add")
        })
    }

    /// Replaces the file at `path`, which only its owner can read.
    pub(super) fn save_to(&self, path: &Path) -> Result {
        let text = toml::to_string(self)
            .map_err(|error| Failure::failed(format!("cannot store the profile: {error}")))?;
        files::replace(path, &text, Readers::Owner)
    }

    /// Stores the cluster of the profile `name`.
    pub(crate) fn bind(name: &str, cluster_id: ClusterId) -> Result {
        let mut file = Self::load()?;
        file.set_cluster_id(name, cluster_id)?;
        file.save_to(&Self::path()?)
    }

    pub(super) fn set_cluster_id(&mut self, name: &str, cluster_id: ClusterId) -> Result {
        self.profile(name)?;
        self.profiles.entry(name.to_owned()).and_modify(|profile| {
            profile.cluster_id = Some(cluster_id);
            profile.binds_at_first_use = false;
        });
        Ok(())
    }

    /// Returns the profile `name`.
    pub(super) fn profile(&self, name: &str) -> Result<&Profile> {
        self.profiles.get(name).ok_or_else(|| {
            Failure::failed(format!("profile '{name}' does not exist"))
                .try_next("trimaran profile list")
        })
    }

    /// Returns the servers and the credentials of the profile `name`.
    pub(crate) fn target(&self, name: &str) -> Result<Target> {
        let profile = self.profile(name)?;
        let invalid = |cause: String| {
            Failure::failed(format!("profile '{name}' is invalid: {cause}"))
                .try_next(format!("trimaran profile add {name} --force --server URL"))
        };
        let servers = profile
            .servers
            .iter()
            .map(|text| text.parse::<ServerAddress>());
        let servers: Vec<_> = servers
            .collect::<Result<_, _>>()
            .map_err(|error| invalid(error.to_string()))?;
        if servers.is_empty() {
            return Err(invalid("it has no server".to_owned()));
        }
        let login = match &profile.user {
            Some(user) => Some(Login::Password {
                user: user.clone(),
                password: join(&profile.password_file, &profile.password),
            }),
            None => join(&profile.token_file, &profile.token).map(Login::Token),
        };
        let mut target = Target {
            servers,
            authorities: join(&profile.ca_file, &profile.ca),
            credentials: Credentials {
                login,
                certificate: join(&profile.cert_file, &profile.cert),
            },
            origin: Some(format!("profile '{name}'")),
            binding: (profile.cluster_id.is_some() || profile.binds_at_first_use).then(|| {
                Binding::Profile {
                    name: name.to_owned(),
                    cluster_id: profile.cluster_id,
                }
            }),
        };
        target.choose_schemes();
        Ok(target)
    }
}

impl Profile {
    /// Converts `target`, making its paths absolute.
    pub(super) fn from_target(target: Target) -> Result<Self> {
        let mut profile = Self {
            servers: target.servers.iter().map(ServerAddress::url).collect(),
            ..Self::default()
        };
        (profile.ca_file, profile.ca) = split(target.authorities)?;
        (profile.cert_file, profile.cert) = split(target.credentials.certificate)?;
        match target.credentials.login {
            Some(Login::Password { user, password }) => {
                profile.user = Some(user);
                (profile.password_file, profile.password) = split(password)?;
            }
            Some(Login::Token(token)) => (profile.token_file, profile.token) = split(Some(token))?,
            None => {}
        }
        Ok(profile)
    }
}

fn join(file: &Option<PathBuf>, inline: &Option<Secret>) -> Option<Material> {
    let file = file.clone().map(Material::File);
    file.or_else(|| inline.clone().map(Material::Inline))
}

fn split(material: Option<Material>) -> Result<(Option<PathBuf>, Option<Secret>)> {
    Ok(match material {
        Some(Material::File(path)) => (Some(files::absolute(&path)?), None),
        Some(Material::Inline(value)) => (None, Some(value)),
        None => (None, None),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_round_trips_through_a_private_file() {
        let target = Target {
            servers: vec!["https://a:1".parse().unwrap()],
            authorities: Some(Material::File("/ca.pem".into())),
            credentials: Credentials {
                login: Some(Login::Password {
                    user: "alice".to_owned(),
                    password: Some(Material::inline("a \"b\"")),
                }),
                certificate: Some(Material::inline("line 1\nline 2")),
            },
            origin: Some("profile 'a.b'".to_owned()),
            binding: None,
        };
        let mut file = ProfileFile::default();
        let profile = Profile::from_target(target.clone()).unwrap();
        file.profiles.insert("a.b".to_owned(), profile);
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("trimaran/profiles.toml");
        file.save_to(&path).unwrap();
        assert_eq!(files::mode(&path), 0o600);
        let loaded = ProfileFile::load_from(&path).unwrap();
        assert_eq!(loaded.target("a.b"), Ok(target));
        assert!(loaded.target("other").is_err());
    }

    #[test]
    fn parse_error_names_the_line_but_not_its_content() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for value in ["hunter2", "987654"] {
            let text = format!("[profiles.a]\nservers = []\npassword = {value}\n");
            std::fs::write(file.path(), text).unwrap();
            let error = ProfileFile::load_from(file.path()).unwrap_err().text();
            assert!(
                error.contains("line 3") && !error.contains(value),
                "{error}"
            );
        }
    }
}
