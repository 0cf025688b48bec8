//! [`Values`]: unparsed settings, each with the place that it came from.

use std::collections::BTreeMap;

use trimaran_config::{ConfigError, Settings};

/// The place that a setting came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Source {
    /// The file, or a default that stands in for a missing key.
    File,
    /// The environment variable with this name.
    Variable(String),
    /// The command line.
    Argument,
}

impl Source {
    /// Returns a number that is higher for the source that takes precedence.
    const fn precedence(&self) -> u8 {
        match self {
            Self::File => 0,
            Self::Variable(_) => 1,
            Self::Argument => 2,
        }
    }
}

/// The value of one setting. It may be a secret, so it has no `Debug` output.
#[derive(Clone)]
pub(super) struct Entry {
    pub(super) value: String,
    pub(super) source: Source,
}

/// Settings by key.
#[derive(Clone, Default)]
pub(super) struct Values(BTreeMap<String, Entry>);

impl Values {
    /// Sets `key`, replacing any earlier value.
    pub(super) fn set(&mut self, key: &str, value: impl Into<String>, source: Source) {
        let value = value.into();
        self.insert(key, Entry { value, source });
    }

    pub(super) fn insert(&mut self, key: &str, entry: Entry) {
        self.0.insert(key.to_owned(), entry);
    }

    /// Sets `key` to a value that is a default or follows from other settings.
    pub(super) fn derive(&mut self, key: &str, value: impl Into<String>) {
        self.set(key, value, Source::File);
    }

    /// Returns the trimmed value of `key`. An empty value counts as unset.
    pub(super) fn get(&self, key: &str) -> Option<&str> {
        let value = self.0.get(key).map(|entry| entry.value.trim());
        value.filter(|value| !value.is_empty())
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    pub(super) fn is_true(&self, key: &str) -> bool {
        self.get(key)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    }

    /// Returns the precedence of the source of `key`, if it is set.
    pub(super) fn precedence(&self, key: &str) -> Option<u8> {
        self.0.get(key).map(|entry| entry.source.precedence())
    }

    /// Removes `key`, and returns its trimmed value unless that is empty.
    pub(super) fn take(&mut self, key: &str) -> Option<Entry> {
        let mut entry = self.0.remove(key)?;
        entry.value = entry.value.trim().to_owned();
        Some(entry).filter(|entry| !entry.value.is_empty())
    }

    /// Removes `key` and its `alias`, and returns the one from the source that takes precedence.
    /// Within one source, `key` wins.
    pub(super) fn take_either(&mut self, key: &str, alias: &str) -> Option<Entry> {
        let entries = [self.take(alias), self.take(key)].into_iter().flatten();
        entries.max_by_key(|entry| entry.source.precedence())
    }

    /// Removes and returns the first setting.
    pub(super) fn pop(&mut self) -> Option<(String, Entry)> {
        self.0.pop_first()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.0.iter().map(|(key, entry)| (key.as_str(), entry))
    }

    /// Converts the values into the input of a role's parser.
    pub(super) fn into_settings(self) -> Settings {
        let (mut file, mut overrides) = (BTreeMap::new(), Vec::new());
        for (key, Entry { value, source }) in self.0 {
            match source {
                Source::File => drop(file.insert(key, value)),
                Source::Variable(_) | Source::Argument => overrides.push((key, value)),
            }
        }
        Settings::new(file, &overrides)
    }

    /// Returns one line for each problem. It names the variable, if the setting came from one.
    pub(super) fn explain(&self, errors: &[ConfigError]) -> String {
        let line = |key: &str, problem: String| match self.0.get(key).map(|entry| &entry.source) {
            Some(Source::Variable(name)) => format!("{name}: {problem}"),
            _ => problem,
        };
        let lines = errors.iter().flat_map(|error| match error {
            ConfigError::UnknownKeys { keys } => keys
                .iter()
                .map(|it| line(&it.key, it.to_string()))
                .collect(),
            ConfigError::Value { key, .. } | ConfigError::Unusable { key, .. } => {
                vec![line(key, error.to_string())]
            }
            _ => vec![error.to_string()],
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

/// Returns the trimmed, non-empty elements of a comma-separated list.
pub(super) fn elements(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

/// Creates the error for a setting that cannot be used together with the others.
pub(super) fn unusable(key: &str, cause: impl Into<String>) -> ConfigError {
    ConfigError::Unusable {
        key: key.to_owned(),
        cause: cause.into(),
    }
}
