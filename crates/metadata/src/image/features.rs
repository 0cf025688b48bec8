//! [`FeaturesImage`]: the cluster's current feature levels.

use imbl::OrdMap;
use serde::Serialize;
use trimaran_types::{MetadataOffset, Timestamp};

use crate::MetadataVersion;
use crate::record::{ChangeOrigin, FeatureLevel};

/// The enabled features and their levels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct FeaturesImage {
    levels: OrdMap<String, u16>,
    #[serde(skip)]
    history_origin: Option<ChangeOrigin>,
    #[serde(skip)]
    level_12_at: Option<Timestamp>,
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

    /// Returns the change that brought `metadata.version` to 7 or above. Its time and position
    /// identify the [`History`](crate::History) of the metadata log.
    pub const fn history_origin(&self) -> Option<ChangeOrigin> {
        self.history_origin
    }

    /// Returns when an upgrade brought `metadata.version` to 12 or above, which changed how brokers identify
    /// retries. It is `None` below that level, and in a cluster that began at it.
    pub const fn level_12_at(&self) -> Option<Timestamp> {
        self.level_12_at
    }

    pub(crate) fn replay(&mut self, record: &FeatureLevel, origin: ChangeOrigin) {
        if record.name == MetadataVersion::FEATURE {
            let is_change = record.origin.is_none() && origin.offset > MetadataOffset::ZERO;
            let was_below = self.level(&record.name) < MetadataVersion::V12.0;
            let upgraded_at = (is_change && was_below).then_some(origin.at);
            let time = upgraded_at.or(record.level_12_at).or(self.level_12_at);
            self.level_12_at = time.filter(|_| record.level >= MetadataVersion::V12.0);
        }
        if record.level == 0 {
            self.levels.remove(&record.name);
        } else {
            self.levels.insert(record.name.clone(), record.level);
        }
        if record.name == MetadataVersion::FEATURE {
            let first = self.history_origin.or(record.origin).unwrap_or(origin);
            self.history_origin = (record.level >= MetadataVersion::V7.0).then_some(first);
        }
    }
}
