//! What `kafka-storage format` has decided about a new cluster: its id, its controllers and its first users.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use trimaran_config::ConfigError;
use trimaran_security::Secret;
use trimaran_security::scram::SALT_BYTES;
use trimaran_security::users::{
    ITERATIONS, ITERATIONS_DEFAULT, ScramCredential, ScramMechanism, UserSet,
};

use super::host::Host;
use super::values::{Values, elements, unusable};
use super::{InvalidConfig, Platform, topology};

/// The file that `kafka-storage format` writes into the first data directory.
const FILE: &str = "bootstrap.properties";
/// The start of the keys whose values are arguments of `--add-scram`.
pub(super) const SCRAM_PREFIX: &str = "bootstrap.scram.";

/// Adds the settings in the directory's [`FILE`] that `values` lacks.
pub(super) fn read_file(
    values: &mut Values,
    platform: Platform,
    host: &dyn Host,
) -> Result<(), InvalidConfig> {
    let configured = ["metadata.log.dir", "log.dirs", "log.dir"].map(|key| values.get(key));
    let configured = configured.into_iter().flatten().flat_map(elements);
    let mut directories: Vec<&str> = configured.collect();
    if directories.is_empty() {
        directories.extend(topology::default_directories(platform));
    }
    let mut paths = directories.iter().map(|it| Path::new(it).join(FILE));
    let Some(path) = paths.find(|it| host.exists(it)) else {
        return Ok(());
    };
    let unusable = |error| InvalidConfig(format!("cannot use {}: {error}", path.display()));
    for (key, value) in trimaran_config::read_file(&path).map_err(unusable)? {
        if !values.has(&key) {
            values.derive(&key, value);
        }
    }
    Ok(())
}

/// The SCRAM users with which a new cluster starts.
#[derive(Default)]
pub(super) struct InitialUsers {
    pub(super) credentials: UserSet,
    /// The passwords that were not given in salted form.
    pub(super) passwords: BTreeMap<String, Secret>,
}

impl InitialUsers {
    /// Takes the keys that start with [`SCRAM_PREFIX`].
    pub(super) fn take(values: &mut Values) -> Result<Self, ConfigError> {
        let keys = values.iter().map(|(key, _)| key.to_owned());
        let keys: Vec<String> = keys.filter(|it| it.starts_with(SCRAM_PREFIX)).collect();
        let mut users = Self::default();
        for key in keys {
            let text = values.take(&key).map(|it| it.value).unwrap_or_default();
            users.add(&text).ok_or_else(|| {
                let cause = "expected SCRAM-SHA-256=[name=NAME,password=PASSWORD], optionally with \
                             iterations from 4096 to 16384, salt and saltedpassword";
                unusable(&key, cause)
            })?;
        }
        Ok(users)
    }

    /// Parses one argument of `--add-scram`. Returns `None` if it is invalid.
    fn add(&mut self, text: &str) -> Option<()> {
        let (mechanism, fields) = text.split_once('=')?;
        let mut mechanisms = ScramMechanism::ALL.into_iter();
        let mechanism = mechanisms.find(|it| it.name() == mechanism)?;
        let fields = fields.strip_prefix('[')?.strip_suffix(']')?.split(',');
        let fields: BTreeMap<&str, &str> =
            fields.map(|it| it.split_once('=')).collect::<Option<_>>()?;
        let field = |name: &str| {
            let value = fields.get(name)?;
            let unquoted = value.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
            Some(unquoted.unwrap_or(value))
        };
        let name = field("name").filter(|it| !it.is_empty())?;
        let iterations = field("iterations").map_or(Ok(ITERATIONS_DEFAULT), str::parse);
        let iterations = iterations.ok().filter(|it| ITERATIONS.contains(it))?;
        let salt = field("salt")
            .map(|it| STANDARD.decode(it))
            .transpose()
            .ok()?;
        let credential = match (field("password"), field("saltedpassword")) {
            (Some(password), None) => {
                self.passwords
                    .insert(name.to_owned(), Secret::new(password));
                let salt = salt.unwrap_or_else(|| rand::random::<[u8; SALT_BYTES]>().to_vec());
                ScramCredential::from_password(mechanism, password.as_bytes(), salt, iterations)
            }
            (None, Some(salted)) => {
                let salted = STANDARD.decode(salted).ok()?;
                ScramCredential::from_salted_password(mechanism, &salted, salt?, iterations)
            }
            _ => return None,
        };
        self.credentials.insert(name, mechanism, credential);
        Some(())
    }
}
