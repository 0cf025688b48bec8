//! Limits on producer timestamps: `message.timestamp.before.max.ms` and
//! `message.timestamp.after.max.ms` (KIP-937).
//!
//! The broker that receives the records checks them against its own clock before sending them to a
//! leader.

use trimaran_metadata::MetadataImage;
use trimaran_records::TimestampBounds;
use trimaran_types::TopicName;

/// Returns a topic's timestamp bounds. Topics with `LogAppendTime` have none. A non-numeric value
/// is treated as unset.
pub(crate) fn timestamp_bounds(image: &MetadataImage, topic: &TopicName) -> TimestampBounds {
    if image.effective_config(topic, "message.timestamp.type") == Some("LogAppendTime") {
        return TimestampBounds::NONE;
    }
    let setting = |key| image.effective_config(topic, key)?.trim().parse().ok();
    let defaults = TimestampBounds::default();
    TimestampBounds {
        before_ms_max: setting("message.timestamp.before.max.ms").unwrap_or(defaults.before_ms_max),
        after_ms_max: setting("message.timestamp.after.max.ms").unwrap_or(defaults.after_ms_max),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::routing::fake::image_with;

    #[test]
    fn topic_bounds_apply_unless_log_append_time_is_used() {
        let bounds_for = |configs: &[(&str, &str)]| {
            let image = image_with("t", &[Some(1)], configs);
            timestamp_bounds(&image, &TopicName::new("t").unwrap())
        };
        assert_eq!(bounds_for(&[]), TimestampBounds::default());
        let set = [
            ("message.timestamp.before.max.ms", "7"),
            ("message.timestamp.after.max.ms", "8"),
        ];
        let expected = TimestampBounds {
            before_ms_max: 7,
            after_ms_max: 8,
        };
        assert_eq!(bounds_for(&set), expected);
        let stamped = [set[0], ("message.timestamp.type", "LogAppendTime")];
        assert_eq!(bounds_for(&stamped), TimestampBounds::NONE);
    }
}
