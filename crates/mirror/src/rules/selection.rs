//! [`Patterns`]: selects topics and groups by name.

use regex::RegexSet;
use trimaran_metadata::record::MirrorScope;

/// The most patterns in one list, and their total size. Compiling more would block a thread for seconds.
const PATTERNS_MAX: usize = 1_000;
const PATTERNS_BYTES_MAX: usize = 100_000;

/// Why a list of patterns is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidPattern {
    /// A pattern is not a regular expression.
    #[error("'{0:.200}' is not a valid pattern; expected a regular expression, such as 'orders.*'")]
    Malformed(String),
    /// The list is too long.
    #[error(
        "a list has at most {PATTERNS_MAX} patterns and {PATTERNS_BYTES_MAX} bytes; one pattern \
         can select many names, as 'orders.*|payments' does"
    )]
    TooLarge,
}

/// Regular expressions that must match a whole name, as in MirrorMaker.
#[derive(Debug, Clone)]
pub struct Patterns(RegexSet);

impl Patterns {
    /// Compiles the patterns.
    ///
    /// # Errors
    /// Fails if one is invalid or too large.
    pub fn new(patterns: &[String]) -> Result<Self, InvalidPattern> {
        let bytes: usize = patterns.iter().map(String::len).sum();
        if patterns.len() > PATTERNS_MAX || bytes > PATTERNS_BYTES_MAX {
            return Err(InvalidPattern::TooLarge);
        }
        // Anchoring would make some invalid patterns valid, such as `a)(b`.
        if let Some(invalid) = patterns.iter().find(|it| regex::Regex::new(it).is_err()) {
            return Err(InvalidPattern::Malformed(invalid.clone()));
        }
        let anchored = RegexSet::new(patterns.iter().map(|it| format!("^(?:{it})$")));
        (anchored.map(Self)).map_err(|_| InvalidPattern::TooLarge)
    }

    /// Returns whether a pattern matches `name`, or there are no patterns.
    pub fn selects(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.is_match(name)
    }
}

/// The topics and groups of a mirror.
#[derive(Debug, Clone)]
pub struct Selection {
    topics: Patterns,
    excluded: Patterns,
    /// The groups.
    pub groups: Patterns,
}

impl Selection {
    /// Compiles the patterns of a mirror.
    ///
    /// # Errors
    /// Fails as [`Patterns::new`] does.
    pub fn new(scope: &MirrorScope) -> Result<Self, InvalidPattern> {
        Ok(Self {
            topics: Patterns::new(&scope.topics)?,
            excluded: Patterns::new(&scope.exclude_topics)?,
            groups: Patterns::new(&scope.groups)?,
        })
    }

    /// Returns why a topic is left out, or `None` if it is selected.
    pub fn exclusion(&self, name: &str, is_internal: bool) -> Option<&'static str> {
        // Other names that begin with `__` belong to applications, such as Debezium's heartbeats.
        let is_state = matches!(
            name,
            "__consumer_offsets" | "__transaction_state" | "__share_group_state"
        );
        if is_internal
            || is_state
            || name.starts_with("__remote_log_")
            || trimaran_types::is_replacement_name(name)
        {
            Some("it holds the source's own state")
        } else if !self.topics.selects(name) || self.excluded.0.is_match(name) {
            Some("the patterns do not select it")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_whole_names_and_never_internal_topics() {
        let scope = MirrorScope {
            topics: vec!["orders|pay.*".to_owned(), "__.*".to_owned()],
            exclude_topics: vec![".*-test".to_owned()],
            ..MirrorScope::default()
        };
        let selection = Selection::new(&scope).unwrap();
        let names = [
            "orders",
            "orders2",
            "payments",
            "pay-test",
            "__consumer_offsets",
            "__heartbeat",
        ];
        let selected = names.map(|name| selection.exclusion(name, false).is_none());
        assert_eq!(selected, [true, false, true, false, false, true]);
        for invalid in ["*", "a)(b"] {
            assert!(Patterns::new(&[invalid.to_owned()]).is_err(), "{invalid}");
        }
    }
}
