//! Decides how the server treats each setting of Kafka, Confluent Platform and Trimaran.
//!
//! A setting that only tunes Kafka's implementation is skipped. One that affects safety or
//! behaviour is honoured, accepted only with the values that describe Trimaran, reported, or rejected.

mod table;

use trimaran_broker::server::config::group_setting;
use trimaran_config::{ConfigError, general_setting, jaas, nearest_key, without_unit};

use table::TABLE;

/// What the server does with one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Treatment {
    /// The broker reads the setting. A node without that role does not use it.
    Broker,
    /// The controller reads the setting. A node without that role does not use it.
    Controller,
    /// Both roles read the setting.
    Both,
    /// The setting has no effect, for this reason.
    Skip(&'static str),
    /// The setting has no effect although it has one in Kafka, so `health` reports this reason.
    Report(&'static str),
    /// The setting stands for these others, unless they are set explicitly. The list is empty if
    /// the value selects what Trimaran does anyway.
    Replace(Vec<(String, String)>),
    /// The setting cannot be honoured. The text has the cause and the remedy, but not the value.
    Reject(String),
    /// The key is not a setting. The text suggests the correct spelling.
    Unknown(Option<String>),
}

/// How the [`Treatment`] of a group of settings follows from the value.
#[derive(Debug, Clone, Copy)]
enum Rule {
    /// The server resolves the setting itself, before it configures the roles.
    Server,
    Broker,
    Controller,
    Both,
    /// Every value is skipped for this reason.
    Skip(&'static str),
    /// Every value is ignored and reported with this reason.
    Report(&'static str),
    /// This default of Kafka is skipped, and any other value is reported, both with this reason.
    ReportUnless(&'static str, &'static str),
    /// Kafka ignores the key, so it counts as unknown, with this advice.
    Foreign(&'static str),
    /// These values describe what Trimaran does. The text explains why others are rejected.
    Only(&'static [&'static str], &'static str),
    /// Every value is rejected with this cause and remedy.
    Reject(&'static str),
    /// The function decides, given the key and the value.
    Convert(fn(&str, &str) -> Treatment),
}

/// Returns the treatment of a setting. A key with the prefix `listener.name.<name>.` is classified
/// by the rest; the role that owns the listener checks that the setting can have that prefix.
pub(crate) fn classify(key: &str, value: &str) -> Treatment {
    let (setting, value) = (general_setting(key), value.trim());
    let Some(rule) = rule(setting) else {
        let prefix = key.strip_suffix(setting).unwrap_or_default();
        let advice = suggestion(setting).map(|name| format!("did you mean '{prefix}{name}'?"));
        return Treatment::Unknown(advice);
    };
    // An empty value leaves a setting unset, with two exceptions: an empty cleanup policy keeps all
    // records, and a listener opts out of a general setting with an empty value.
    let is_read = matches!(rule, Rule::Broker | Rule::Both);
    let keeps_empty = key == "log.cleanup.policy" || (is_read && setting != key);
    if value.is_empty() && !keeps_empty {
        return Treatment::Replace(Vec::new());
    }
    if setting != key
        && let Some(treatment) = classify_for_listener(setting, rule)
    {
        return treatment;
    }
    // Kafka also reads the OAuth and Kerberos settings of a listener with the mechanism's prefix.
    let with_mechanism = (key.split_once(".oauthbearer.sasl.oauthbearer."))
        .or_else(|| key.split_once(".gssapi.sasl.kerberos."))
        .filter(|(listener, _)| *listener != "listener.name");
    if is_read && let Some((listener, _)) = with_mechanism {
        return replace_with(&[&format!("{listener}.{setting}")], value);
    }
    match rule {
        Rule::Broker => Treatment::Broker,
        Rule::Controller => Treatment::Controller,
        Rule::Server | Rule::Both => Treatment::Both,
        Rule::Skip(reason) => Treatment::Skip(reason),
        Rule::ReportUnless(default, reason) if is_same_value(default, value) => {
            Treatment::Skip(reason)
        }
        Rule::Report(reason) | Rule::ReportUnless(_, reason) => Treatment::Report(reason),
        Rule::Foreign(advice) => Treatment::Unknown(Some(advice.to_owned())),
        Rule::Only(values, _) if values.iter().any(|it| is_same_value(it, value)) => {
            Treatment::Replace(Vec::new())
        }
        Rule::Only(values, cause) => {
            let values = values.join("' or '");
            Treatment::Reject(format!("{cause}; remove this key, or set it to '{values}'"))
        }
        Rule::Reject(advice) => Treatment::Reject(advice.to_owned()),
        Rule::Convert(convert) => convert(key, value),
    }
}

/// Returns the treatment of a setting with a listener's prefix, unless it is that of the general setting.
/// Kafka accepts the prefix on every key, and reads it only on those that concern a connection.
fn classify_for_listener(setting: &str, rule: Rule) -> Option<Treatment> {
    match setting {
        "max.connections" | "max.connection.creation.rate" | "connections.max.reauth.ms" => {
            Some(Treatment::Broker)
        }
        "num.network.threads" => Some(Treatment::Skip(
            "all listeners share the broker's network threads",
        )),
        "http.authentication" | "principal.builder.class" => None,
        _ if setting.starts_with("ssl.") || setting.starts_with("sasl.") => None,
        _ if matches!(rule, Rule::Skip(_)) => None,
        _ => Some(Treatment::Report(
            "as in Kafka, it has no effect with a listener's prefix",
        )),
    }
}

/// A program that runs one role, and rejects every key that it does not read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RoleProgram {
    /// `trimaran-broker`.
    Broker,
    /// `trimaran-controller`.
    Controller,
}

impl RoleProgram {
    /// Adds the catalogue's advice to each of Kafka's settings that this program has rejected as unknown.
    pub fn explain(self, mut error: ConfigError) -> ConfigError {
        if let ConfigError::UnknownKeys { keys } = &mut error {
            for unknown in keys {
                if let Some(advice) = self.advice(&unknown.key) {
                    unknown.advice = Some(advice);
                }
            }
        }
        error
    }

    /// Names what this program has instead of a key that the server would skip or resolve itself.
    fn replacement(self, key: &str) -> Option<&'static str> {
        match (key, self) {
            ("bootstrap.servers" | "zookeeper.connect", Self::Broker) => {
                Some("controller.quorum.bootstrap.servers lists the controllers")
            }
            ("controller.quorum.bootstrap.servers" | "zookeeper.connect", Self::Controller) => {
                Some("controller.quorum.voters lists the controllers")
            }
            ("security.protocol", _) => Some(
                "a listener's name in 'listeners', or listener.security.protocol.map, selects its protocol",
            ),
            _ => None,
        }
    }

    fn advice(self, key: &str) -> Option<String> {
        if let Some(replacement) = self.replacement(key) {
            return Some(format!("{replacement}; remove this key"));
        }
        let reason = match (rule(key)?, self) {
            (Rule::Broker, Self::Controller) => "this setting belongs in the broker configuration",
            (Rule::Controller, Self::Broker) => {
                "this setting belongs in the controller configuration"
            }
            // The program reads these in some configurations, so its parser knows the remedy.
            (Rule::Broker | Rule::Controller | Rule::Both, _) => return None,
            // That advice describes a broker.
            (Rule::Foreign(_), Self::Controller) => return None,
            (Rule::Server | Rule::Convert(_), _) => {
                "'trimaran server' accepts this setting of Kafka, but this program does not"
            }
            (Rule::Skip(reason) | Rule::Report(reason), _) => reason,
            (Rule::ReportUnless(_, reason) | Rule::Only(_, reason), _) => reason,
            (Rule::Foreign(advice) | Rule::Reject(advice), _) => return Some(advice.to_owned()),
        };
        Some(format!("{reason}; remove this key"))
    }
}

/// Returns whether `key` names a setting, whatever its treatment.
pub(super) fn is_setting(key: &str) -> bool {
    rule(general_setting(key)).is_some()
}

/// Returns whether `key` is a setting or a probable misspelling of one.
pub(super) fn resembles_setting(key: &str) -> bool {
    is_setting(key) || suggestion(general_setting(key)).is_some()
}

/// Returns whether the server resolves `key` itself instead of calling [`classify`].
#[cfg(test)]
fn is_server_setting(key: &str) -> bool {
    matches!(rule(key), Some(Rule::Server))
}

/// Returns the names of all settings, except those that only a prefix covers.
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    let names = entries().map(|(name, _)| name);
    names.filter(|name| !name.ends_with('.'))
}

fn entries() -> impl Iterator<Item = (&'static str, Rule)> {
    TABLE
        .iter()
        .flat_map(|(rule, names)| names.split_whitespace().map(|name| (name, *rule)))
}

/// Returns the rule for exactly this name, or else the rule for its longest prefix.
fn rule(setting: &str) -> Option<Rule> {
    let covers = |name: &str| name == setting || (name.ends_with('.') && setting.starts_with(name));
    let matching = entries().filter(|(name, _)| covers(name));
    let (_, rule) = matching.max_by_key(|(name, _)| name.len())?;
    Some(rule)
}

/// Returns the setting that the unknown key `setting` probably stands for.
fn suggestion(setting: &str) -> Option<&'static str> {
    if setting == "max.message.bytes" {
        return Some("message.max.bytes");
    }
    // A topic's setting often has the name of its default without `log.`.
    let completions = [format!("log.{setting}"), format!("{setting}.enable")];
    let completed = names().find(|name| completions.iter().any(|it| it == name));
    completed.or_else(|| nearest_key(names(), setting))
}

/// Compares two values, ignoring case and the spaces between the elements of a list.
fn is_same_value(expected: &str, value: &str) -> bool {
    expected.eq_ignore_ascii_case(&value.replace(' ', ""))
}

fn replace_with(keys: &[&str], value: &str) -> Treatment {
    let settings = keys.iter().map(|key| ((*key).to_owned(), value.to_owned()));
    Treatment::Replace(settings.collect())
}

/// A broker that does not wait for the handover of its partitions stops as Kafka does without a
/// controlled shutdown.
fn controlled_shutdown(_key: &str, value: &str) -> Treatment {
    match value.to_ascii_lowercase().parse() {
        Ok(true) => Treatment::Replace(Vec::new()),
        Ok(false) => replace_with(&["controlled.shutdown.timeout.ms"], "0"),
        Err(_) => Treatment::Reject("expected 'true' or 'false'".to_owned()),
    }
}

/// Kafka's controllers start an election after the fetch timeout. Trimaran's do so after three to
/// four election timeouts, each of which lies between 50 ms and 5 minutes.
fn quorum_fetch_timeout(key: &str, value: &str) -> Treatment {
    let plain = without_unit(key, value).unwrap_or_default();
    match plain.parse::<u64>() {
        Ok(timeout_ms) => {
            let election_ms = timeout_ms.div_ceil(3).clamp(50, 300_000).to_string();
            replace_with(&["controller.quorum.election.timeout.ms"], &election_ms)
        }
        Err(_) => Treatment::Reject("expected a number of milliseconds".to_owned()),
    }
}

/// Kafka 4 replaced this setting with one for each direction.
fn timestamp_difference(_key: &str, value: &str) -> Treatment {
    let keys = [
        "log.message.timestamp.after.max.ms",
        "log.message.timestamp.before.max.ms",
    ];
    replace_with(&keys, value)
}

fn rebalance_protocols(_key: &str, value: &str) -> Treatment {
    let has = |name: &str| value.split(',').any(|it| is_same_value(name, it));
    if has("classic") && has("consumer") {
        Treatment::Skip("the classic, consumer, share and streams protocols are always enabled")
    } else {
        let advice = "the classic and consumer protocols cannot be disabled; remove this key";
        Treatment::Reject(advice.to_owned())
    }
}

/// Kafka requires a JAAS entry for every mechanism. Those for SCRAM and OAUTHBEARER define no users.
fn jaas_config(key: &str, value: &str) -> Treatment {
    if let Some(listener) = key
        .strip_suffix(".plain.sasl.jaas.config")
        .filter(|it| *it != "listener.name")
    {
        return replace_with(&[&format!("{listener}.sasl.jaas.config")], value);
    }
    if let Some(listener) = key
        .strip_suffix(".gssapi.sasl.jaas.config")
        .filter(|listener| *listener != "listener.name")
    {
        return kerberos_entry(listener, value);
    }
    let module = value.split([' ', '\t', '\n']).next().unwrap_or_default();
    match module.strip_prefix("org.apache.kafka.common.security.") {
        Some("scram.ScramLoginModule" | "oauthbearer.OAuthBearerLoginModule")
            if !value.contains("PlainLoginModule") =>
        {
            Treatment::Skip("SCRAM and OAUTHBEARER are built in and need no login module")
        }
        _ => Treatment::Broker,
    }
}

/// Converts a listener's JAAS entry for GSSAPI into settings, because its `sasl.jaas.config` may hold the
/// entry for PLAIN.
fn kerberos_entry(listener: &str, entry: &str) -> Treatment {
    let mut options = match jaas::kerberos_options(entry) {
        Ok(options) => options,
        Err(cause) => return Treatment::Reject(cause.to_owned()),
    };
    let settings = ["keyTab", "principal"].into_iter().filter_map(|option| {
        let key = format!("{listener}.sasl.kerberos.{}", option.to_ascii_lowercase());
        Some((key, options.remove(option)?))
    });
    Treatment::Replace(settings.collect())
}

/// Kafka's stock file repeats its small defaults, which would only slow down distant connections.
fn socket_buffer(key: &str, value: &str) -> Treatment {
    let default = match key.starts_with("replica.") {
        true => "65536",
        false => "102400",
    };
    match value == default {
        true => {
            Treatment::Skip("at Kafka's default, the kernel adapts the size to each connection")
        }
        false => Treatment::Broker,
    }
}

/// A value beyond Trimaran's bounds must not keep the node from starting.
fn group_default(key: &str, value: &str) -> Treatment {
    match key
        .strip_prefix("group.")
        .and_then(group_setting)
        .map(|it| it.normalise(value))
    {
        Some(Ok(_)) => Treatment::Broker,
        _ => Treatment::Report("the value is outside the bounds of the group's setting"),
    }
}

/// Kafka's default is no limit, for which the broker has its own.
fn streams_group_size(_key: &str, value: &str) -> Treatment {
    match value.trim().parse() {
        Ok(1..=10_000) => Treatment::Broker,
        Ok(i32::MAX) => Treatment::Skip("a streams group can have 10000 members"),
        _ => Treatment::Report("the value is not from 1 to 10000, so the limit is 10000"),
    }
}

/// A limit outside of Kafka's bounds, which the broker has too, must not keep the node from starting.
fn bounded_limit(key: &str, value: &str) -> Treatment {
    let bounds = match key {
        "fetch.max.bytes" => 1024..=i32::MAX,
        "group.share.max.size" => 1..=1000,
        _ => 1..=i32::MAX,
    };
    match without_unit(key, value).unwrap_or_default().parse() {
        Ok(limit) if bounds.contains(&limit) => Treatment::Broker,
        _ => Treatment::Report("the value is outside of Kafka's bounds, so the default applies"),
    }
}

/// Kafka needs this class to validate tokens with the keys of an identity provider.
fn server_callback_handler(_key: &str, value: &str) -> Treatment {
    let class = value.strip_prefix("org.apache.kafka.common.security.oauthbearer.");
    match class.map(|class| class.trim_start_matches("secured.")) {
        Some("OAuthBearerValidatorCallbackHandler") => {
            Treatment::Skip("the validation of OAuth tokens is built in")
        }
        _ => Treatment::Reject(
            "Java classes cannot be loaded; PLAIN, SCRAM, OAUTHBEARER and GSSAPI are built in, and \
             sasl.enabled.mechanisms selects them; remove this key"
                .to_owned(),
        ),
    }
}

#[cfg(test)]
pub(super) mod catalog_test;
