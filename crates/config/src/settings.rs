//! [`Settings`]: typed access to the keys of a configuration file.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;

use crate::error::visible_value;
use crate::{ConfigError, UnknownKey, listener_keys, text, unit, unlimited, values};

/// The beginning of every key that applies to one listener.
pub const LISTENER_PREFIX: &str = "listener.name.";

/// Returns the prefix that restricts a key to `listener`, such as `listener.name.outside.`.
pub fn listener_prefix(listener: &str) -> String {
    format!("{LISTENER_PREFIX}{}.", listener.to_ascii_lowercase())
}

/// Returns the keys and values of the file at `path`.
///
/// # Errors
/// Fails if the file cannot be read, or is neither TOML nor a properties file.
pub fn read_file(path: &Path) -> Result<BTreeMap<String, String>, ConfigError> {
    let bytes = std::fs::read(path).map_err(|error| ConfigError::Unreadable {
        path: path.display().to_string(),
        cause: error.to_string(),
    })?;
    let text = text::decode(&bytes);
    match path.extension() {
        Some(extension) if extension.eq_ignore_ascii_case("properties") => {
            values::read_declared_properties(&text)
        }
        _ => values::read(&text),
    }
}

/// The raw string settings of one node.
///
/// The caller reads every key that it supports. [`Settings::finish`] then rejects the keys that
/// were never read.
pub struct Settings {
    values: BTreeMap<String, String>,
    /// Keys set by an override rather than by the file.
    overridden: BTreeSet<String>,
    read_keys: RefCell<BTreeSet<String>>,
    /// The defaults of the keys that have been read with a default.
    defaults: RefCell<BTreeMap<String, String>>,
    /// The plain form of each value that was written with a unit or in upper case.
    normalised: RefCell<BTreeMap<String, String>>,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let values = self.values.iter();
        let visible = values.map(|(key, value)| (key, visible_value(key, value)));
        f.debug_map().entries(visible).finish()
    }
}

impl Settings {
    /// Reads the file at `path` and applies `overrides` (key-value pairs) on top.
    ///
    /// # Errors
    /// Fails if the file cannot be read, or is neither TOML nor a properties file.
    pub fn load(path: &Path, overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        Ok(Self::new(read_file(path)?, overrides))
    }

    /// Parses TOML or properties text and applies `overrides` on top.
    ///
    /// # Errors
    /// Fails if the text is in neither format.
    pub fn parse(text: &str, overrides: &[(String, String)]) -> Result<Self, ConfigError> {
        Ok(Self::new(values::read(text)?, overrides))
    }

    /// Applies `overrides` on top of the `values` of a file.
    pub fn new(mut values: BTreeMap<String, String>, overrides: &[(String, String)]) -> Self {
        values.extend(overrides.iter().cloned());
        values.retain(|key, value| !unlimited::leaves_unset(key, value));
        Self {
            values,
            overridden: overrides.iter().map(|(key, _)| key.clone()).collect(),
            read_keys: RefCell::default(),
            defaults: RefCell::default(),
            normalised: RefCell::default(),
        }
    }

    /// Treats each of `keys` as not set if its value is empty.
    pub fn unset_if_empty(&mut self, keys: &[&str]) {
        self.values
            .retain(|key, value| !(value.trim().is_empty() && keys.contains(&key.as_str())));
    }

    /// Returns the unparsed value of `key`. Unlike [`Settings::optional`], this does not mark the
    /// key as read.
    pub fn peek(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(|value| value.trim())
    }

    /// Returns whether `key` has a value that only disables a limit or a feature. [`Settings::finish`]
    /// accepts such a key even if it is never read.
    pub fn turns_off(&self, key: &str) -> bool {
        self.peek(key)
            .is_some_and(|value| unlimited::turns_off(key, value))
    }

    /// Treats `kafka_key` as an alias of `native_key`, translating its value with `convert`. An
    /// override under either name takes precedence over the file.
    ///
    /// # Errors
    /// Fails if one source sets both keys to different values, or if the conversion fails.
    pub fn resolve_alias(
        &mut self,
        kafka_key: &str,
        native_key: &str,
        convert: impl FnOnce(&str) -> Result<String, String>,
    ) -> Result<(), ConfigError> {
        let Some(value) = self.values.get(kafka_key) else {
            return Ok(());
        };
        let invalid_value = |cause| ConfigError::Value {
            key: kafka_key.to_owned(),
            value: value.clone(),
            cause,
        };
        if self.is_alias_shadowed(kafka_key, native_key) {
            self.values.remove(kafka_key);
            return Ok(());
        }
        let converted = convert(value).map_err(invalid_value)?;
        self.set_from_alias(kafka_key, native_key, converted)?;
        self.values.remove(kafka_key);
        Ok(())
    }

    /// Expands a Kafka setting into several native settings, whose names and values `parts`
    /// returns.
    pub fn expand_alias(
        &mut self,
        kafka_key: &str,
        parts: impl FnOnce(&str) -> Result<Vec<(&'static str, String)>, String>,
    ) -> Result<(), ConfigError> {
        let Some(value) = self.values.get(kafka_key) else {
            return Ok(());
        };
        let parts = parts(value).map_err(|cause| ConfigError::Value {
            key: kafka_key.to_owned(),
            value: value.clone(),
            cause,
        })?;
        for (native_key, value) in parts {
            if !self.is_alias_shadowed(kafka_key, native_key) {
                self.set_from_alias(kafka_key, native_key, value)?;
            }
        }
        self.values.remove(kafka_key);
        Ok(())
    }

    /// Returns whether `native_key` is overridden and `kafka_key` is not.
    fn is_alias_shadowed(&self, kafka_key: &str, native_key: &str) -> bool {
        self.overridden.contains(native_key) && !self.overridden.contains(kafka_key)
    }

    /// Sets `native_key` to the value derived from `kafka_key`, unless the two conflict.
    fn set_from_alias(
        &mut self,
        kafka_key: &str,
        native_key: &str,
        value: String,
    ) -> Result<(), ConfigError> {
        let alias_takes_precedence =
            self.overridden.contains(kafka_key) && !self.overridden.contains(native_key);
        let conflicting = self
            .values
            .get(native_key)
            .filter(|conflicting| **conflicting != value);
        if let Some(conflicting) = conflicting.filter(|_| !alias_takes_precedence) {
            let cause = format!(
                "'{native_key}' is the same setting, and is '{conflicting}': keep one of them"
            );
            return Err(ConfigError::Value {
                key: kafka_key.to_owned(),
                value: self.values.get(kafka_key).cloned().unwrap_or_default(),
                cause,
            });
        }
        self.values.insert(native_key.to_owned(), value);
        Ok(())
    }

    /// Returns the value of `key`, if it is set.
    pub fn optional<T>(&self, key: &str) -> Result<Option<T>, ConfigError>
    where
        T: FromStr,
        T::Err: Display + 'static,
    {
        self.read_keys.borrow_mut().insert(key.to_owned());
        let Some(text) = self.values.get(key) else {
            return Ok(None);
        };
        let plain = text.trim();
        let parsed = plain.parse().or_else(|error: T::Err| {
            let Some(plain) = unit::normalise(key, plain) else {
                return Err(error);
            };
            let value = plain.parse().ok().ok_or(error)?;
            self.normalised.borrow_mut().insert(key.to_owned(), plain);
            Ok(value)
        });
        parsed
            .map(Some)
            .map_err(|error| ConfigError::invalid(key, text, unit::expected_format(key, &error)))
    }

    /// Returns the key that sets `key` for `listener`: `listener.name.<listener>.<key>` if that is
    /// set, and otherwise `key`. Both count as read.
    pub fn listener_key(&self, listener: &str, key: &str) -> String {
        let prefixed = format!("{}{key}", listener_prefix(listener));
        let mut read_keys = self.read_keys.borrow_mut();
        read_keys.extend([prefixed.clone(), key.to_owned()]);
        if self.values.contains_key(&prefixed) {
            prefixed
        } else {
            key.to_owned()
        }
    }

    /// Returns the value of `key` for `listener`, as selected by [`Settings::listener_key`]. An empty
    /// value counts as unset, so a listener can opt out of a general setting.
    ///
    /// # Errors
    /// Fails if the value cannot be parsed as `T`.
    pub fn optional_for_listener<T>(
        &self,
        listener: &str,
        key: &str,
    ) -> Result<Option<T>, ConfigError>
    where
        T: FromStr,
        T::Err: Display + 'static,
    {
        let key = self.listener_key(listener, key);
        match self.peek(&key) {
            None | Some("") => Ok(None),
            Some(_) => self.optional(&key),
        }
    }

    /// Returns the exact value of `key`, with any surrounding whitespace, unless it is unset or empty.
    pub fn secret(&self, key: &str) -> Option<String> {
        self.read_keys.borrow_mut().insert(key.to_owned());
        self.values
            .get(key)
            .filter(|value| !value.is_empty())
            .cloned()
    }

    /// Returns the keys that are set, start with `prefix` and have not been read yet. A key whose value
    /// only disables a feature is left out, because [`Settings::finish`] accepts it.
    pub fn unread_keys(&self, prefix: &str) -> Vec<String> {
        let read_keys = self.read_keys.borrow();
        let unread = self.values.iter().filter(|(key, value)| {
            key.starts_with(prefix)
                && !read_keys.contains(*key)
                && !unlimited::turns_off(key, value)
        });
        unread.map(|(key, _)| key.clone()).collect()
    }

    /// Returns the value of `key`, or `default` if it is unset.
    pub fn or<T>(&self, key: &str, default: T) -> Result<T, ConfigError>
    where
        T: FromStr + Display,
        T::Err: Display + 'static,
    {
        self.record_default(key, &default);
        Ok(self.optional(key)?.unwrap_or(default))
    }

    /// Records a default that the caller computes, for [`Settings::defaults`].
    pub fn record_default(&self, key: &str, default: &impl Display) {
        let mut defaults = self.defaults.borrow_mut();
        defaults.insert(key.to_owned(), default.to_string());
    }

    /// Returns the defaults of the keys read so far.
    pub fn defaults(&self) -> BTreeMap<String, String> {
        self.defaults.borrow().clone()
    }

    /// Returns the value of `key`, which must be within `low..=high`, or `default` if it is unset.
    ///
    /// # Errors
    /// Fails if the value cannot be parsed as `T` or is out of bounds.
    pub fn bounded<T>(&self, key: &str, default: T, low: T, high: T) -> Result<T, ConfigError>
    where
        T: FromStr + PartialOrd + Display,
        T::Err: Display + 'static,
    {
        self.record_default(key, &default);
        Ok(self.optional_bounded(key, low, high)?.unwrap_or(default))
    }

    /// Returns the value of `key`, which must be within `low..=high`, or `None` if it is unset.
    ///
    /// # Errors
    /// Fails if the value cannot be parsed as `T` or is out of bounds.
    pub fn optional_bounded<T>(&self, key: &str, low: T, high: T) -> Result<Option<T>, ConfigError>
    where
        T: FromStr + PartialOrd + Display,
        T::Err: Display + 'static,
    {
        let out_of_range = |value| ConfigError::Value {
            key: key.to_owned(),
            value,
            cause: format!("must lie between {low} and {high}"),
        };
        match self.optional::<T>(key) {
            Ok(Some(value)) if value < low || value > high => Err(out_of_range(value.to_string())),
            // The value is an integer that `T` cannot represent, such as -1 for an unsigned type.
            Err(ConfigError::Value { value, .. }) if value.trim().parse::<i128>().is_ok() => {
                Err(out_of_range(value))
            }
            value => value,
        }
    }

    /// Reads a limit or a timeout like [`Settings::bounded`], but also accepts Java's maximum `int`
    /// and `long` values, which mean "unlimited" in Kafka. They are clamped to `high`.
    ///
    /// # Errors
    /// Fails if any other value cannot be parsed as `T` or is out of bounds.
    pub fn limit<T>(&self, key: &str, default: T, low: T, high: T) -> Result<T, ConfigError>
    where
        T: FromStr + PartialOrd + Display + Copy,
        T::Err: Display + 'static,
    {
        match self.bounded(key, default, low, high) {
            Err(_) if self.peek(key).is_some_and(unlimited::is_max_value) => Ok(high),
            result => result,
        }
    }

    /// Returns the value of a required key. `purpose` is included in the error.
    ///
    /// # Errors
    /// Fails if the key is unset or cannot be parsed as `T`.
    pub fn required<T>(&self, key: &str, purpose: &str) -> Result<T, ConfigError>
    where
        T: FromStr,
        T::Err: Display + 'static,
    {
        self.optional(key)?.ok_or_else(|| ConfigError::Missing {
            key: key.to_owned(),
            purpose: purpose.to_owned(),
        })
    }

    /// Returns the trimmed, comma-separated elements of `key`, or an empty list if it is unset.
    ///
    /// # Errors
    /// Fails if an element cannot be parsed as `T`.
    pub fn list<T>(&self, key: &str) -> Result<Vec<T>, ConfigError>
    where
        T: FromStr,
        T::Err: Display + 'static,
    {
        let text: String = self.optional(key)?.unwrap_or_default();
        let parts = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty());
        parts
            .map(|part| {
                part.parse()
                    .map_err(|error: T::Err| ConfigError::invalid(key, part, error))
            })
            .collect()
    }

    /// Returns the known keys that are set, with their values in the plain form that Kafka's tools
    /// parse: `10s` is returned as `10000`. Sensitive values are replaced by a placeholder.
    ///
    /// # Errors
    /// Fails if any key is unknown. The error lists each one with the
    /// most similar known key. A Kafka setting whose value only disables a limit or a feature is
    /// not an error.
    pub fn finish(mut self) -> Result<BTreeMap<String, String>, ConfigError> {
        let read_keys = self.read_keys.into_inner();
        self.values
            .retain(|key, value| read_keys.contains(key) || !unlimited::turns_off(key, value));
        self.values.extend(self.normalised.into_inner());
        let unknown = |key: &String| UnknownKey {
            key: key.clone(),
            advice: listener_keys::mechanism_advice(key)
                .or_else(|| {
                    let nearest = crate::nearest_key(read_keys.iter().map(String::as_str), key);
                    nearest.map(|nearest| format!("did you mean '{nearest}'?"))
                })
                .or_else(|| listener_keys::general_advice(key)),
        };
        let is_unknown = |key: &&String| !read_keys.contains(*key);
        let keys: Vec<UnknownKey> = self.values.keys().filter(is_unknown).map(unknown).collect();
        if keys.is_empty() {
            let values = self.values.iter();
            let visible =
                values.map(|(key, value)| (key.clone(), visible_value(key, value).to_owned()));
            Ok(visible.collect())
        } else {
            Err(ConfigError::UnknownKeys { keys })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dotted_keys_and_tables_are_equivalent() {
        let settings = Settings::parse(
            "node.id = 1\n[broker.session]\ntimeout.ms = 1500\n[x]\nlist = ['a', 'b']\n",
            &[("node.id".to_owned(), "2".to_owned())],
        )
        .unwrap();
        assert_eq!(settings.required::<u32>("node.id", "names the node"), Ok(2));
        assert_eq!(settings.or("broker.session.timeout.ms", 1_u64), Ok(1500));
        let defaults = settings.defaults();
        assert_eq!(defaults["broker.session.timeout.ms"], "1");
        assert_eq!(
            settings.list::<String>("x.list"),
            Ok(vec!["a".to_owned(), "b".to_owned()])
        );
        let set = settings.finish().unwrap();
        assert_eq!(set.get("x.list").map(String::as_str), Some("a,b"));
    }

    #[test]
    fn override_takes_precedence_under_either_alias() {
        let read = |file: &str, key: &str| {
            let overrides = [(key.to_owned(), "2".to_owned())];
            let mut settings = Settings::parse(file, &overrides).unwrap();
            let identity = |value: &str| Ok(value.to_owned());
            settings.resolve_alias("broker.id", "node.id", identity)?;
            settings.required::<u32>("node.id", "names the node")
        };
        for file in ["broker.id = 1", "node.id = 1", ""] {
            for key in ["broker.id", "node.id"] {
                assert_eq!(read(file, key), Ok(2), "{file} {key}");
            }
        }
        let error = read("broker.id = 1\nnode.id = 3", "x").unwrap_err();
        assert!(error.to_string().contains("keep one of them"), "{error}");
    }

    #[test]
    fn misspelt_key_is_rejected_with_a_suggestion() {
        let settings = Settings::parse("broker.sesion.timeout.ms = 1", &[]).unwrap();
        let _ = settings.or("broker.session.timeout.ms", 1_u64);
        let _ = settings.or("node.id", 1_u64);
        let error = settings.finish().unwrap_err();
        assert_eq!(
            error.to_string(),
            "unknown key 'broker.sesion.timeout.ms'; did you mean 'broker.session.timeout.ms'?"
        );
    }

    #[test]
    fn errors_describe_invalid_and_missing_values() {
        let settings = Settings::parse("a = 'x'\nb = 5", &[]).unwrap();
        assert!(
            settings
                .or("a", 1_u64)
                .unwrap_err()
                .to_string()
                .contains("'a' = 'x'")
        );
        let error = settings
            .bounded("b", 1_u64, 10, 20)
            .unwrap_err()
            .to_string();
        assert_eq!(error, "'b' = '5' is not usable: must lie between 10 and 20");
        let error = settings
            .required::<u64>("c", "says where")
            .unwrap_err()
            .to_string();
        assert_eq!(error, "'c' is missing: says where");
    }

    #[test]
    fn max_values_count_as_the_upper_bound_of_limits_only() {
        let text = "int=2147483647\nlong=9223372036854775807\nother=2147483646\n";
        let settings = Settings::parse(text, &[]).unwrap();
        assert_eq!(settings.limit("int", 1_u32, 1, 9), Ok(9));
        assert_eq!(settings.limit("long", 1_u32, 1, 9), Ok(9));
        assert_eq!(settings.limit("int", 1, 1, u64::MAX), Ok(2_147_483_647));
        assert!(settings.limit("other", 1_u32, 1, 9).is_err());
        assert!(settings.bounded("int", 1_u32, 1, 9).is_err());
    }

    #[test]
    fn finish_returns_values_without_units() {
        let settings = Settings::parse("a.ms=10s\nb.enable=True\n", &[]).unwrap();
        assert_eq!(settings.or("a.ms", 1_u64), Ok(10_000));
        assert_eq!(settings.or("b.enable", false), Ok(true));
        let values: Vec<String> = settings.finish().unwrap().into_values().collect();
        assert_eq!(values, ["10000", "true"]);
    }

    #[test]
    fn listener_setting_takes_precedence_over_the_general_one() {
        let text = "ssl.client.auth=none\nlistener.name.outside.ssl.client.auth=required\n\
                    listener.name.other.ssl.client.auth=\nlistener.name.outsde.ssl.client.auth=x\n";
        let settings = Settings::parse(text, &[]).unwrap();
        let read = |listener| settings.optional_for_listener::<String>(listener, "ssl.client.auth");
        assert_eq!(read("OUTSIDE"), Ok(Some("required".to_owned())));
        assert_eq!(read("INSIDE"), Ok(Some("none".to_owned())));
        assert_eq!(read("OTHER"), Ok(None));
        let unread = settings.unread_keys(LISTENER_PREFIX);
        assert_eq!(unread, ["listener.name.outsde.ssl.client.auth"]);
        let error = settings.finish().unwrap_err().to_string();
        let suggestion = "did you mean 'listener.name.outside.ssl.client.auth'?";
        assert!(error.ends_with(suggestion), "{error}");
    }

    #[test]
    fn sensitive_value_is_available_only_to_its_reader() {
        let key = "ssl.key.password";
        let settings = Settings::parse("ssl.key.password = ' hunter2'", &[]).unwrap();
        assert_eq!(settings.secret(key).as_deref(), Some(" hunter2"));
        let error = settings.optional::<u32>(key).unwrap_err();
        let shown = format!("{settings:?} {error} {error:?}");
        assert!(!shown.contains("hunter2"), "{shown}");
        assert_eq!(settings.finish().unwrap()[key], "[hidden]");
    }

    #[test]
    fn syntax_error_includes_line_number() {
        let error = Settings::parse("a = [", &[]).unwrap_err().to_string();
        assert!(error.contains("line 1"), "{error}");
    }
}
