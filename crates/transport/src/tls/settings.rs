//! [`TlsSettings`]: the `ssl.*` settings of one listener, under Kafka's names.

use std::fmt::{self, Display};
use std::path::PathBuf;
use std::str::FromStr;

use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion};

use trimaran_config::{ConfigError, Settings, listener_prefix};

use super::cipher_suites;

const KEYSTORE_LOCATION: &str = "ssl.keystore.location";
const KEYSTORE_KEY: &str = "ssl.keystore.key";
const KEYSTORE_CHAIN: &str = "ssl.keystore.certificate.chain";
const KEY_LOCATION: &str = "ssl.keystore.key.location";
const KEY_PASSWORD: &str = "ssl.key.password";
const TRUSTSTORE_LOCATION: &str = "ssl.truststore.location";
const TRUSTSTORE_CERTIFICATES: &str = "ssl.truststore.certificates";
const PROTOCOLS: &str = "ssl.enabled.protocols";
const CIPHER_SUITES: &str = "ssl.cipher.suites";
const CLIENT_AUTH: &str = "ssl.client.auth";
const ALLOW_PLAINTEXT: &str = "ssl.allow.plaintext";

/// Whether a listener asks its clients for a certificate. An invalid one always fails the handshake.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// The listener does not ask for a certificate.
    #[default]
    None,
    /// A client may present a certificate.
    Requested,
    /// A client must present a certificate.
    Required,
}

impl FromStr for ClientAuth {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_ascii_lowercase().as_str() {
            "none" => Ok(Self::None),
            "requested" => Ok(Self::Requested),
            "required" => Ok(Self::Required),
            _ => Err("expected none, requested or required"),
        }
    }
}

/// Text that debug output omits.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Hidden(pub(super) String);

impl fmt::Debug for Hidden {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[hidden]")
    }
}

/// Where the content of a keystore or a truststore comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Source {
    File(PathBuf),
    /// The text itself, and the settings that hold it.
    Inline {
        keys: String,
        pem: Hidden,
    },
}

impl Source {
    fn inline(keys: impl Into<String>, pem: impl Into<String>) -> Self {
        let (keys, pem) = (keys.into(), Hidden(pem.into()));
        Self::Inline { keys, pem }
    }
}

impl Display for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(formatter, "{}", path.display()),
            Self::Inline { keys, .. } => write!(formatter, "in {keys}"),
        }
    }
}

/// The TLS settings of one listener. Debug output omits the key and its password.
#[derive(Debug, Clone, PartialEq)]
pub struct TlsSettings {
    /// `ssl.client.auth`. A listener for nodes always requests a certificate.
    pub client_auth: ClientAuth,
    /// `ssl.allow.plaintext`: whether connections without TLS are accepted too, during a migration.
    pub allow_plaintext: bool,
    pub(super) keystore: Source,
    pub(super) key_password: Option<Hidden>,
    /// A PEM file with the key, if the keystore has only the certificates.
    pub(super) key_file: Option<Source>,
    pub(super) keystore_password: Option<Hidden>,
    pub(super) truststore_password: Option<Hidden>,
    pub(super) truststore: Option<Source>,
    pub(super) versions: Vec<&'static SupportedProtocolVersion>,
    /// The suites in order of preference, of which at least one belongs to `versions`. `None` allows all.
    pub(super) cipher_suites: Option<Vec<SupportedCipherSuite>>,
}

// Cipher suites compare by their ids, although rustls does not declare them `Eq`.
impl Eq for TlsSettings {}

impl TlsSettings {
    /// Reads the settings of `listener`, for which `listener.name.<listener>.<key>` takes precedence
    /// over `<key>`. Returns `None` if no keystore is configured. No file is read.
    ///
    /// # Errors
    /// Fails if a value is invalid, settings contradict each other, or a store has an unknown type.
    pub fn from_settings(settings: &Settings, listener: &str) -> Result<Option<Self>, ConfigError> {
        let prefix = listener_prefix(listener);
        let keys = ListenerKeys { settings, prefix };
        let keystore_password = keys.store_password("ssl.keystore")?;
        let truststore_password = keys.store_password("ssl.truststore")?;
        let key_file = keys.key_file()?;
        settings.record_default(CLIENT_AUTH, &"none");
        settings.record_default(ALLOW_PLAINTEXT, &false);
        settings.record_default(PROTOCOLS, &"TLSv1.2,TLSv1.3");
        let client_auth = keys.parse(CLIENT_AUTH)?.unwrap_or_default();
        let allow_plaintext = keys.parse(ALLOW_PLAINTEXT)?.unwrap_or(false);
        let key_password = keys.text(KEY_PASSWORD)?.map(|entry| Hidden(entry.value));
        let versions = keys.text(PROTOCOLS)?.map(parse_versions).transpose()?;
        let mut versions = versions.unwrap_or_else(|| vec![&TLS13, &TLS12]);
        let cipher_suites = keys.text(CIPHER_SUITES)?.map(|entry| {
            cipher_suites::select(&entry.value, &versions).map_err(|cause| entry.invalid(cause))
        });
        let cipher_suites = cipher_suites.transpose()?;
        // As in Java, a version without a suite is off, so that clients fall back on the other one.
        if let Some(suites) = &cipher_suites {
            versions.retain(|version| suites.iter().any(|suite| suite.version() == *version));
        }
        let truststore = keys.store(TRUSTSTORE_LOCATION, &[TRUSTSTORE_CERTIFICATES])?;
        let keystore = keys.store(KEYSTORE_LOCATION, &[KEYSTORE_KEY, KEYSTORE_CHAIN])?;
        Ok(keystore.map(|keystore| Self {
            client_auth,
            allow_plaintext,
            keystore,
            key_password,
            key_file,
            keystore_password,
            truststore_password,
            truststore,
            versions,
            cipher_suites,
        }))
    }

    /// Returns the default settings with stores that are given as PEM text.
    pub fn from_pem(keystore_pem: &str, truststore_pem: Option<&str>) -> Self {
        Self {
            client_auth: ClientAuth::None,
            allow_plaintext: false,
            keystore: Source::inline(KEYSTORE_KEY, keystore_pem),
            key_password: None,
            key_file: None,
            keystore_password: None,
            truststore_password: None,
            truststore: truststore_pem.map(|pem| Source::inline(TRUSTSTORE_CERTIFICATES, pem)),
            versions: vec![&TLS13, &TLS12],
            cipher_suites: None,
        }
    }
}

/// A setting that has a value, under the name by which it was set.
struct Entry {
    key: String,
    value: String,
}

impl Entry {
    fn invalid(self, cause: impl Into<String>) -> ConfigError {
        let (Self { key, value }, cause) = (self, cause.into());
        ConfigError::Value { key, value, cause }
    }
}

/// Reads the keys of one listener. Both forms of a key are always read, so that neither is unknown.
struct ListenerKeys<'a> {
    settings: &'a Settings,
    prefix: String,
}

impl ListenerKeys<'_> {
    /// Returns the setting with exactly this name. An empty value counts as unset.
    fn entry(&self, key: String) -> Result<Option<Entry>, ConfigError> {
        let value: Option<String> = self.settings.optional(&key)?;
        let value = value.filter(|value| !value.is_empty());
        Ok(value.map(|value| Entry { key, value }))
    }

    fn text(&self, key: &str) -> Result<Option<Entry>, ConfigError> {
        let general = self.entry(key.to_owned())?;
        Ok(self.entry(format!("{}{key}", self.prefix))?.or(general))
    }

    fn parse<T>(&self, key: &str) -> Result<Option<T>, ConfigError>
    where
        T: FromStr<Err: Display + 'static>,
    {
        match self.text(key)? {
            Some(entry) => self.settings.optional(&entry.key),
            None => Ok(None),
        }
    }

    /// Checks the type of a store, and returns its password. `store` is the prefix of both settings.
    fn store_password(&self, store: &str) -> Result<Option<Hidden>, ConfigError> {
        let type_key = format!("{store}.type");
        self.settings.record_default(&type_key, &"PEM");
        if let Some(entry) = self.text(&type_key)?
            && !["PEM", "JKS", "PKCS12"]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(&entry.value))
        {
            return Err(entry.invalid("expected PEM, JKS or PKCS12"));
        }
        Ok(self
            .text(&format!("{store}.password"))?
            .map(|entry| Hidden(entry.value)))
    }

    /// A listener with its own keystore does not inherit the general key.
    fn key_file(&self) -> Result<Option<Source>, ConfigError> {
        let has_own_store = self
            .store_under(
                &self.prefix,
                KEYSTORE_LOCATION,
                &[KEYSTORE_KEY, KEYSTORE_CHAIN],
            )?
            .is_some();
        let entry = self
            .text(KEY_LOCATION)?
            .filter(|it| !has_own_store || it.key != KEY_LOCATION);
        Ok(entry.map(|it| Source::File(it.value.into())))
    }

    /// Returns the store that is given either as a file or by all `inline_keys`. A store of the
    /// listener replaces the general one in either form.
    fn store(&self, location: &str, inline_keys: &[&str]) -> Result<Option<Source>, ConfigError> {
        let general = self.store_under("", location, inline_keys)?;
        let own = self.store_under(&self.prefix, location, inline_keys)?;
        Ok(own.or(general))
    }

    fn store_under(
        &self,
        prefix: &str,
        location: &str,
        inline_keys: &[&str],
    ) -> Result<Option<Source>, ConfigError> {
        let (mut names, mut texts, mut missing) = (Vec::new(), Vec::new(), None);
        for key in inline_keys {
            match self.entry(format!("{prefix}{key}"))? {
                Some(Entry { key, value }) => {
                    names.push(key);
                    texts.push(value);
                }
                None => missing = Some(format!("{prefix}{key}")),
            }
        }
        let names = names.join(" and ");
        match (self.entry(format!("{prefix}{location}"))?, missing) {
            (Some(Entry { key, value }), _) if value.contains("-----BEGIN") => {
                let cause = format!("expected a path; PEM text belongs in {}", inline_keys[0]);
                Err(ConfigError::Unusable { key, cause })
            }
            (file, _) if texts.is_empty() => Ok(file.map(|file| Source::File(file.value.into()))),
            (Some(file), _) => Err(file.invalid(format!(
                "the store is also given in {names}; keep one of the two forms"
            ))),
            (None, Some(key)) => Err(ConfigError::Missing {
                key,
                purpose: format!("it is required together with {names}"),
            }),
            (None, None) => Ok(Some(Source::inline(names, texts.join("\n")))),
        }
    }
}

fn parse_versions(entry: Entry) -> Result<Vec<&'static SupportedProtocolVersion>, ConfigError> {
    // Java disables the obsolete versions too, although many configurations list them.
    let names = entry
        .value
        .split(',')
        .filter(|it| !matches!(it.trim(), "TLSv1" | "TLSv1.1"));
    let versions = names.map(|name| match name.trim() {
        "TLSv1.2" => Some(&TLS12),
        "TLSv1.3" => Some(&TLS13),
        _ => None,
    });
    let versions: Option<Vec<_>> = versions.collect();
    versions
        .filter(|it| !it.is_empty())
        .ok_or_else(|| entry.invalid("only TLSv1.2 and TLSv1.3 are supported"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<TlsSettings>, ConfigError> {
        let settings = Settings::parse(text, &[]).unwrap();
        let tls = TlsSettings::from_settings(&settings, "OUTSIDE")?;
        settings.finish().map(|_| tls)
    }

    #[test]
    fn empty_values_leave_tls_off() {
        let text = "ssl.keystore.location=\nssl.client.auth=\nssl.keystore.password=\n";
        assert_eq!(read(text), Ok(None));
    }

    #[test]
    fn listener_settings_take_precedence() {
        let text = "ssl.keystore.location=/a.pem\nssl.truststore.location=/ca.pem\n\
            ssl.client.auth=required\nssl.allow.plaintext=true\nssl.key.password=hunter2\n\
            listener.name.outside.ssl.client.auth=requested\n\
            listener.name.outside.ssl.enabled.protocols=TLSv1.3\n\
            listener.name.outside.ssl.keystore.key=sesame\n\
            listener.name.outside.ssl.keystore.certificate.chain=chain\n";
        let tls = read(text).unwrap().unwrap();
        assert_eq!(tls.client_auth, ClientAuth::Requested);
        assert!(tls.allow_plaintext);
        assert_eq!(tls.versions, [&TLS13]);
        assert_eq!(tls.truststore, Some(Source::File("/ca.pem".into())));
        assert!(matches!(&tls.keystore, Source::Inline { pem, .. } if pem.0 == "sesame\nchain"));
        let debug = format!("{tls:?}");
        assert!(!debug.contains("sesame") && !debug.contains("hunter2"));
    }

    #[test]
    fn cipher_suites_keep_their_order_and_select_the_versions() {
        let text = "ssl.keystore.location=/a.pem\nssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA, \
            TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
        let tls = read(text).unwrap().unwrap();
        assert_eq!(tls.versions, [&TLS12]);
        assert_eq!(
            format!("{:?}", tls.cipher_suites.unwrap()),
            "[TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384]"
        );
    }

    #[test]
    fn errors_name_the_remedy_and_no_secret() {
        for (text, expected) in [
            ("ssl.keystore.type=BCFKS", "expected PEM, JKS or PKCS12"),
            ("ssl.keystore.key=sesame", "certificate.chain' is missing"),
            (
                "ssl.keystore.key=sesame\nssl.keystore.location=/a",
                "keep one of the two forms",
            ),
            (
                "ssl.keystore.location='-----BEGIN A----- sesame -----END A-----'",
                "expected a path",
            ),
            ("ssl.enabled.protocols=TLSv1,TLSv1.1", "only TLSv1.2 and"),
            ("ssl.cipher.suites=ECDHE-RSA-AES128-SHA", "standard name"),
            (
                "ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA",
                "add one of TLS_AES_256_GCM_SHA384, ",
            ),
            (
                "ssl.cipher.suites=TLS_AES_256_GCM_SHA384\nssl.enabled.protocols=TLSv1.2",
                "add one of TLS_ECDHE_",
            ),
            ("ssl.client.auth=always", "none, requested or required"),
        ] {
            let error = read(text).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
            assert!(!error.contains("sesame"), "{error}");
        }
    }
}
