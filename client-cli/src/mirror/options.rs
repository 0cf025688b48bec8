//! The options that name a mirror's source, and select what is copied from it.

use clap::Args;
use regex::RegexSet;
use trimaran_api::rest::mirrors::{MirrorOptions, MirrorStatus, MirroredTopicStatus, SourceConfig};
use trimaran_kafka_client::{ConfigError, Properties};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::notice;
use crate::quota::parse_byte_rate;

/// The value that removes a setting.
const OFF: &str = "off";

/// How the brokers connect to the source.
#[derive(Debug, Args)]
pub(crate) struct SourceOptions {
    /// The source's Kafka bootstrap servers, comma-separated, as this cluster's brokers reach them.
    /// Default: bootstrap.servers of --source-config.
    #[arg(long, value_name = "HOST:PORT")]
    source: Option<String>,
    /// A Java client's properties file, with the TLS and SASL settings for the source. This command
    /// reads the JKS, PKCS#12 or PEM stores that it names, and sends their content to the cluster.
    #[arg(long, value_name = "FILE")]
    source_config: Option<String>,
}

impl SourceOptions {
    /// Returns the bootstrap servers and the other settings, each if it is given.
    pub(super) fn read(
        &self,
        connection: &Connection,
    ) -> Result<(Option<String>, Option<SourceConfig>)> {
        const SERVERS: &str = "bootstrap.servers";
        let Some(path) = &self.source_config else {
            return Ok((self.source.clone(), None));
        };
        let failed = |error: ConfigError| Failure::failed(error.to_string());
        let mut properties = Properties::read(path).map_err(failed)?;
        properties.inline_stores().map_err(failed)?;
        let source = self.source.as_deref().or(properties.get(SERVERS));
        let source = source.map(str::to_owned);
        properties.0.remove(SERVERS);
        let mut servers = connection.addresses().iter();
        if let Some(server) = servers.find(|it| !it.uses_tls() && !it.is_loopback()) {
            let url = server.url();
            notice(&format!(
                "warning: the settings in {path} are sent to {url} without encryption"
            ));
        }
        Ok((source, Some(SourceConfig(properties.0))))
    }

    /// Reads the options as [`Self::read`] does, but fails without bootstrap servers.
    pub(crate) fn read_required(&self, connection: &Connection) -> Result<(String, SourceConfig)> {
        match self.read(connection)? {
            (Some(source), config) => Ok((source, config.unwrap_or_default())),
            (None, _) => Err(Failure::usage("the source's address is missing")
                .try_next("--source HOST:PORT, or --source-config FILE with bootstrap.servers")),
        }
    }
}

/// What a mirror copies.
#[derive(Debug, Default, PartialEq, Args)]
pub(super) struct CopyOptions {
    /// Copy the topics whose whole name matches this regular expression. Repeat the option, or
    /// separate patterns with commas. Default: all but internal topics.
    #[arg(long, value_name = "PATTERN")]
    topics: Vec<String>,
    /// Leave out these topics. An empty value clears the list.
    #[arg(long, value_name = "PATTERN")]
    exclude_topics: Vec<String>,
    /// Copy the offsets of these groups. Default: all.
    #[arg(long, value_name = "PATTERN")]
    groups: Vec<String>,
    /// Keep schemas, users, ACLs, quotas and queues equal to those of a Trimaran source, and take consistent cuts.
    /// Passwords need a super user's login and TLS.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    standby: Option<bool>,
    /// Copy the source's ACLs.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    acls: Option<bool>,
    /// Copy the source's client quotas.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    quotas: Option<bool>,
    /// Copy the schemas of this registry with their ids, or 'off'. Its login and its stores are
    /// settings of --source-config.
    #[arg(long, value_name = "URL")]
    schema_registry: Option<String>,
    /// Keep records after the source has deleted them.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    keep_deleted_records: Option<bool>,
    /// Limit what each broker fetches per second, such as 10MiB, or 'off'.
    #[arg(long, value_name = "RATE", value_parser = parse_throttle)]
    throttle: Option<Throttle>,
}

/// A limit in bytes per second, or none.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Throttle(Option<u64>);

fn parse_throttle(text: &str) -> Result<Throttle, &'static str> {
    let rate = (text != OFF).then(|| parse_byte_rate(text)).transpose()?;
    Ok(Throttle(rate.map(|it| it as u64)))
}

impl CopyOptions {
    /// Replaces each of `options` that the command line sets.
    pub(super) fn apply_to(&self, mut options: MirrorOptions) -> Result<MirrorOptions> {
        for (given, patterns) in [
            (&self.topics, &mut options.topics),
            (&self.exclude_topics, &mut options.exclude_topics),
            (&self.groups, &mut options.groups),
        ] {
            if !given.is_empty() {
                *patterns = split_patterns(given);
            }
        }
        options.standby = self.standby.unwrap_or(options.standby);
        options.copy_acls = self.acls.unwrap_or(options.copy_acls);
        options.copy_quotas = self.quotas.unwrap_or(options.copy_quotas);
        options.keep_deleted_records = self
            .keep_deleted_records
            .unwrap_or(options.keep_deleted_records);
        if let Some(Throttle(rate)) = self.throttle {
            options.throttle_bytes_per_second = rate;
        }
        if let Some(url) = &self.schema_registry {
            // Unlike the source's settings, the options are visible in a mirror's status.
            if url.contains('@') {
                return Err(
                    Failure::usage("the URL in --schema-registry cannot contain a login").try_next(
                        "basic.auth.user.info=USER:PASSWORD in the file of --source-config",
                    ),
                );
            }
            options.schema_registry = (url != OFF).then(|| url.clone());
        }
        Ok(options)
    }
}

/// Limits a command to some of a mirror's topics.
#[derive(Debug, Args)]
pub(crate) struct TopicFilter {
    /// Only the topics whose whole name matches this regular expression. Repeat the option, or
    /// separate patterns with commas. Default: all of the mirror's.
    #[arg(long, value_name = "PATTERN", value_parser = parse_filter)]
    topics: Vec<String>,
}

/// An unset shell variable must not select all topics.
fn parse_filter(text: &str) -> Result<String, &'static str> {
    let value = text.to_owned();
    match split_patterns(std::slice::from_ref(&value)).is_empty() {
        true => Err("expected at least one pattern"),
        false => Ok(value),
    }
}

impl TopicFilter {
    pub(super) fn patterns(&self) -> Vec<String> {
        split_patterns(&self.topics)
    }

    /// Returns the matching topics. Fails if there are patterns, and they match none.
    pub(super) fn select(&self, status: MirrorStatus) -> Result<Vec<MirroredTopicStatus>> {
        let MirrorStatus {
            name, mut topics, ..
        } = status;
        if self.topics.is_empty() {
            return Ok(topics);
        }
        let patterns = RegexSet::new(self.patterns().iter().map(|it| format!("^(?:{it})$")))
            .map_err(|error| Failure::usage(format!("invalid pattern in --topics: {error}")))?;
        topics.retain(|it| patterns.is_match(it.name.as_str()));
        if topics.is_empty() {
            return Err(
                Failure::failed(format!("no topic of mirror '{name}' matches --topics"))
                    .try_next(format!("trimaran mirror status {name}")),
            );
        }
        Ok(topics)
    }
}

/// Splits at commas, except where they are escaped or part of an expression such as `{1,3}` or `[,;]`.
fn split_patterns(values: &[String]) -> Vec<String> {
    let mut patterns = Vec::new();
    for value in values {
        let (mut depth, mut is_escaped) = (0_usize, false);
        let parts = value.split(|character| {
            match (std::mem::take(&mut is_escaped), character) {
                (false, '\\') => is_escaped = true,
                (false, '{' | '[' | '(') => depth += 1,
                (false, '}' | ']' | ')') => depth = depth.saturating_sub(1),
                (false, ',') => return depth == 0,
                _ => {}
            }
            false
        });
        patterns.extend(
            parts
                .map(str::trim)
                .filter(|it| !it.is_empty())
                .map(str::to_owned),
        );
    }
    patterns
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    fn apply(line: &[&str], options: MirrorOptions) -> Result<MirrorOptions> {
        let command = CopyOptions::augment_args(clap::Command::new("mirror").no_binary_name(true));
        let matches = command.try_get_matches_from(line).unwrap();
        CopyOptions::from_arg_matches(&matches)
            .unwrap()
            .apply_to(options)
    }

    #[test]
    fn commas_separate_patterns_only_outside_expressions() {
        let values = [r"a, b{1,3},[,;]c,d\,e,".to_owned(), "f".to_owned()];
        assert_eq!(
            split_patterns(&values),
            ["a", "b{1,3}", "[,;]c", r"d\,e", "f"]
        );
        assert!(parse_filter("").is_err() && parse_filter(" ,").is_err());
    }

    #[test]
    fn update_changes_only_the_given_options() {
        let line = [
            "--topics=a,b",
            "--exclude-topics=c",
            "--acls",
            "--quotas",
            "--throttle=1KiB",
            "--schema-registry=http://r",
        ];
        let created = apply(&line, MirrorOptions::default()).unwrap();
        assert_eq!(created.throttle_bytes_per_second, Some(1024));
        assert_eq!(apply(&[], created.clone()).unwrap(), created);
        let line = [
            "--exclude-topics=",
            "--acls=false",
            "--throttle=off",
            "--schema-registry=off",
        ];
        let expected = MirrorOptions {
            topics: vec!["a".to_owned(), "b".to_owned()],
            copy_quotas: true,
            ..MirrorOptions::default()
        };
        assert_eq!(apply(&line, created).unwrap(), expected);
    }

    #[test]
    fn login_in_the_registry_url_is_rejected_without_repeating_it() {
        let failure = apply(
            &["--schema-registry=http://a:secret@r"],
            MirrorOptions::default(),
        );
        assert!(!failure.unwrap_err().text().contains("secret"));
    }
}
