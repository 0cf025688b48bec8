//! [`FeaturesImage`]: the cluster's current feature levels.

use imbl::OrdMap;
use serde::Serialize;

/// The enabled features and their levels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct FeaturesImage {
    levels: OrdMap<String, u16>,
}

impl FeaturesImage {
    /// Returns the level of a feature, or 0 if it is disabled.
    pub fn level(&self, name: &str) -> u16 {
        self.levels.get(name).copied().unwrap_or(0)
    }

    /// Iterates over the enabled features in order of name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u16)> {
        self.levels
            .iter()
            .map(|(name, level)| (name.as_str(), *level))
    }

    pub(crate) fn set(&mut self, name: &str, level: u16) {
        if level == 0 {
            self.levels.remove(name);
        } else {
            self.levels.insert(name.to_owned(), level);
        }
    }
}
