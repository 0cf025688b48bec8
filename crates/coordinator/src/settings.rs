//! [`CoordinatorSettings`]: the limits that all groups share.

use std::fmt;
use std::str::FromStr;

use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::{ConsumerTiming, ShareGroupSettings, StreamsGroupSettings};

/// The limits that all groups share. Each field names its Kafka setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CoordinatorSettings {
    /// `group.consumer.session.timeout.ms`: a member that sends no heartbeat for this long is
    /// removed, unless it requested its own timeout.
    pub session_timeout_ms: u32,
    /// `group.consumer.heartbeat.interval.ms`: the interval returned in heartbeat responses.
    pub heartbeat_interval_ms: u32,
    /// `group.max.size`: the maximum number of members in a group.
    pub group_size_max: usize,
    /// `group.consumer.migration.policy`.
    pub migration_policy: MigrationPolicy,
    /// `group.share.max.size`: the maximum number of Kafka clients in a share group.
    pub share_group_size_max: usize,
    /// `group.share.*`: the defaults of share groups.
    pub share_defaults: ShareGroupSettings,
    /// `group.streams.max.size`: the maximum number of members in a streams group.
    pub streams_group_size_max: usize,
    /// `group.streams.*`: the defaults of streams groups.
    pub streams_defaults: StreamsGroupSettings,
    /// `group.min.session.timeout.ms`: the minimum session timeout of a classic member.
    pub classic_session_timeout_min_ms: u32,
    /// `group.max.session.timeout.ms`: the maximum session timeout of a classic member.
    pub classic_session_timeout_max_ms: u32,
    /// `group.initial.rebalance.delay.ms`: how long a new classic group waits for more members
    /// after each join.
    pub classic_join_delay_ms: u64,
    /// `offset.metadata.max.bytes`: the maximum size of a committed offset's metadata.
    pub offset_metadata_bytes_max: usize,
    /// `offsets.retention.minutes`, in milliseconds: how long offsets outlive the last member.
    pub offsets_retention_ms: u64,
    /// `offsets.retention.check.interval.ms`: the interval between checks for expired offsets.
    pub offsets_check_interval_ms: u64,
}

impl CoordinatorSettings {
    /// Returns the timing of the members of `group` that use the consumer protocol.
    pub(crate) fn consumer_timing(&self, image: &MetadataImage, group: &str) -> ConsumerTiming {
        let defaults = ConsumerTiming {
            session_timeout_ms: self.session_timeout_ms,
            heartbeat_interval_ms: self.heartbeat_interval_ms,
        };
        defaults.for_group(image, group)
    }
}

impl Default for CoordinatorSettings {
    /// Returns Kafka's defaults, with three exceptions: the group size is bounded, share groups have
    /// the highest size that Kafka allows, and the initial rebalance delay is shorter than Kafka's 3 s.
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            group_size_max: 10_000,
            migration_policy: MigrationPolicy::Bidirectional,
            share_group_size_max: 1_000,
            share_defaults: ShareGroupSettings::default(),
            streams_group_size_max: 10_000,
            streams_defaults: StreamsGroupSettings::default(),
            classic_session_timeout_min_ms: 6_000,
            classic_session_timeout_max_ms: 1_800_000,
            classic_join_delay_ms: 200,
            offset_metadata_bytes_max: 4_096,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1_000,
            offsets_check_interval_ms: 600_000,
        }
    }
}

/// The directions in which a group that has members may change its protocol. An empty group can
/// always change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationPolicy {
    /// Both directions.
    Bidirectional,
    /// Only from the classic to the consumer protocol.
    Upgrade,
    /// Only from the consumer to the classic protocol.
    Downgrade,
    /// Neither direction, and classic members cannot join a consumer group.
    Disabled,
}

impl MigrationPolicy {
    pub(crate) const fn allows_upgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Upgrade)
    }

    pub(crate) const fn allows_downgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Downgrade)
    }
}

impl fmt::Display for MigrationPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bidirectional => "bidirectional",
            Self::Upgrade => "upgrade",
            Self::Downgrade => "downgrade",
            Self::Disabled => "disabled",
        })
    }
}

impl FromStr for MigrationPolicy {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        [
            Self::Bidirectional,
            Self::Upgrade,
            Self::Downgrade,
            Self::Disabled,
        ]
        .into_iter()
        .find(|policy| policy.to_string().eq_ignore_ascii_case(text))
        .ok_or("expected bidirectional, upgrade, downgrade or disabled")
    }
}
