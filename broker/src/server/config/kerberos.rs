//! Finds the keytab, the principal and the rules of a listener with the mechanism GSSAPI.

use trimaran_config::{ConfigError, jaas, listener_prefix};
use trimaran_security::kerberos::KerberosConfig;

use super::listener_security::JAAS;

pub(super) const KEYTAB: &str = "sasl.kerberos.keytab";
pub(super) const PRINCIPAL: &str = "sasl.kerberos.principal";
pub(super) const RULES: &str = "sasl.kerberos.principal.to.local.rules";

/// Looks up the Kerberos settings of one listener. As in Kafka, a key with the prefixes of the listener
/// and the mechanism precedes one with the listener's prefix, which precedes the general key.
pub struct KerberosSettings<'a> {
    /// The listener's name.
    pub listener: &'a str,
    /// Returns the value of a key, unless it is unset or empty.
    pub get: &'a dyn Fn(&str) -> Option<String>,
}

impl KerberosSettings<'_> {
    /// Returns whether a setting or a JAAS entry names a keytab.
    pub fn has_keytab(&self) -> bool {
        matches!(self.find(KEYTAB, "keyTab"), Ok(Some(_)))
    }

    /// Returns the listener's configuration.
    ///
    /// # Errors
    /// Fails if the keytab or the principal is missing, or a JAAS entry or a rule is malformed.
    pub fn read(&self) -> Result<KerberosConfig, ConfigError> {
        let required = |key: &str, option: &str| {
            self.find(key, option)?.ok_or_else(|| ConfigError::Missing {
                key: key.to_owned(),
                purpose: format!(
                    "the listener {} uses GSSAPI, so it needs this setting, or the option {option} \
                     of a Krb5LoginModule in its JAAS entry",
                    self.listener
                ),
            })
        };
        let mut keys = self.prefixes().into_iter().map(|prefix| prefix + RULES);
        let rules = keys.find_map(|key| {
            let text = (self.get)(&key)?;
            let rules = text.parse();
            Some(rules.map_err(|cause| ConfigError::invalid(&key, &text, cause)))
        });
        let keytab = required(KEYTAB, "keyTab")?;
        // Java also accepts a URL.
        let path = keytab.strip_prefix("file:").unwrap_or(&keytab);
        Ok(KerberosConfig {
            keytab: path.to_owned(),
            principal: required(PRINCIPAL, "principal")?,
            rules: rules.transpose()?.unwrap_or_default(),
        })
    }

    fn prefixes(&self) -> [String; 3] {
        let listener = listener_prefix(self.listener);
        [format!("{listener}gssapi."), listener, String::new()]
    }

    /// Returns the most specific value of the setting `key`, or of `option` in a JAAS entry.
    fn find(&self, key: &str, option: &str) -> Result<Option<String>, ConfigError> {
        for prefix in self.prefixes() {
            if let Some(value) = (self.get)(&format!("{prefix}{key}")) {
                return Ok(Some(value.trim().to_owned()));
            }
            let key = format!("{prefix}{JAAS}");
            let options = jaas::kerberos_options(&(self.get)(&key).unwrap_or_default());
            let mut options = options.map_err(|cause| ConfigError::Unusable {
                key,
                cause: cause.to_owned(),
            })?;
            if let Some(value) = options.remove(option) {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }
}
