//! [`StoreUrl`]: the value of `remote.log.storage.url`.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use object_store::aws::AmazonS3ConfigKey;
use object_store::azure::AzureConfigKey;
use object_store::gcp::GoogleConfigKey;
use url::Url;

/// Options that contain one of these words hold secrets.
const SECRET_WORDS: [&str; 4] = ["secret", "token", "key", "sas"];

/// The kind of store, which the URL's scheme selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Provider {
    S3,
    Google,
    Azure,
    Directory(PathBuf),
}

/// The address of a prefix in a store, with options such as `?endpoint=...&region=...`.
///
/// It holds no credentials, so it may be logged. It is displayed without its options.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreUrl {
    pub(super) provider: Provider,
    /// The URL without its options and without a final slash.
    pub(super) location: String,
    pub(super) options: Vec<(String, String)>,
}

impl FromStr for StoreUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        const FORMS: &str = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or \
                             file:///DIRECTORY";
        let mut url = Url::parse(text.trim()).map_err(|_| FORMS.to_owned())?;
        let provider = match (url.scheme(), url.has_host()) {
            ("s3" | "s3a", true) => Provider::S3,
            ("gs", true) => Provider::Google,
            ("az" | "azure" | "abfs" | "abfss", true) => Provider::Azure,
            ("file", _) => Provider::Directory(url.to_file_path().map_err(|()| FORMS.to_owned())?),
            _ => return Err(format!("{FORMS}; for another S3 server, add ?endpoint=URL")),
        };
        let options: Vec<(String, String)> = url.query_pairs().into_owned().collect();
        if url.password().is_some() || options.iter().any(|(name, _)| is_secret(name)) {
            return Err(
                "a URL without credentials; pass them in the environment, for example \
                        as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
                    .to_owned(),
            );
        }
        if let Some((name, _)) = options.iter().find(|(name, _)| !provider.has_option(name)) {
            return Err(format!("a URL without the unknown option '{name}'"));
        }
        url.set_query(None);
        url.set_fragment(None);
        Ok(Self {
            provider,
            location: url.as_str().trim_end_matches('/').to_owned(),
            options,
        })
    }
}

impl StoreUrl {
    /// Returns this prefix with the options of `own`, if both are in the same store. A request thus cannot
    /// direct the broker's credentials to another endpoint.
    pub fn in_store_of(self, own: &Self) -> Option<Self> {
        let is_same = std::mem::discriminant(&self.provider)
            == std::mem::discriminant(&own.provider)
            && self.account() == own.account()
            && self
                .options
                .iter()
                .all(|option| own.options.contains(option));
        is_same.then(|| Self {
            options: own.options.clone(),
            ..self
        })
    }

    /// Returns the host of a URL such as `abfss://CONTAINER@HOST/PREFIX`.
    fn account(&self) -> Option<&str> {
        Some(self.location.split('/').nth(2)?.split_once('@')?.1)
    }
}

fn is_secret(option: &str) -> bool {
    let is_identifier = option.contains("kms") || option.ends_with("_file");
    !is_identifier && SECRET_WORDS.iter().any(|word| option.contains(word))
}

impl Provider {
    fn has_option(&self, name: &str) -> bool {
        match self {
            Self::S3 => name.parse::<AmazonS3ConfigKey>().is_ok(),
            Self::Google => name.parse::<GoogleConfigKey>().is_ok(),
            Self::Azure => name.parse::<AzureConfigKey>().is_ok(),
            Self::Directory(_) => false,
        }
    }
}

impl fmt::Display for StoreUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.location)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_and_the_final_slash_are_not_part_of_the_location() {
        for (text, location) in [
            ("s3://b/a/c/?endpoint=http://h:1&region=r", "s3://b/a/c"),
            (" gs://b ", "gs://b"),
            ("az://c/p?account_name=a", "az://c/p"),
            ("file:///var/my%20data/", "file:///var/my%20data"),
        ] {
            assert_eq!(text.parse::<StoreUrl>().unwrap().to_string(), location);
        }
    }

    #[test]
    fn errors_name_the_cause_but_no_secret() {
        for (text, cause) in [
            ("bucket/prefix", "s3://BUCKET/PREFIX"),
            ("file://relative/path", "file:///DIRECTORY"),
            ("http://minio:9000/bucket", "add ?endpoint=URL"),
            ("s3://id:hunter2@b/p", "without credentials"),
            ("s3://b?secret_access_key=hunter2", "without credentials"),
            ("s3://b?endpiont=x", "unknown option 'endpiont'"),
        ] {
            let error = text.parse::<StoreUrl>().unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
            assert!(!error.contains("hunter2"));
        }
    }

    #[test]
    fn another_prefix_uses_only_the_configured_endpoint() {
        let url = |text: &str| text.parse::<StoreUrl>().unwrap();
        let own = url("s3://b/drill?endpoint=http://h:1");
        assert_eq!(
            url("s3://c/p").in_store_of(&own),
            Some(url("s3://c/p?endpoint=http://h:1"))
        );
        for other in [
            "s3://b/p?endpoint=http://h:2",
            "gs://b/p",
            "file:///p",
            "s3://b@h/p",
        ] {
            assert_eq!(url(other).in_store_of(&own), None, "{other}");
        }
    }
}
