//! [`ClientSoftware`]: the library that a client uses, and whether telemetry harms that release.

/// The name and version that a client states in `ApiVersions` (KIP-511). They are not verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientSoftware {
    /// The library, such as `apache-kafka-java`.
    pub name: String,
    /// Its version, such as `4.4.0`.
    pub version: String,
}

/// Longer names and versions are truncated.
const TEXT_BYTES_MAX: usize = 100;

impl Default for ClientSoftware {
    /// Returns what Kafka assumes of a client that states nothing.
    fn default() -> Self {
        Self::new("unknown", "unknown")
    }
}

impl ClientSoftware {
    /// Copies the beginning of the name and of the version.
    pub fn new(name: &str, version: &str) -> Self {
        let truncate = |text: &str| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        Self {
            name: truncate(name),
            version: truncate(version),
        }
    }

    /// Returns whether a subscription can disturb an application that uses this release. Such a
    /// client pushes metrics only if an administrator subscribes to them.
    ///
    /// - Java consumers of 3.7 and 3.8 can block in `close` until its timeout (KAFKA-17731). Confluent
    ///   Platform numbers these releases 7.7 and 7.8.
    /// - Before 2.10.1, librdkafka reads beyond the end of the requested names (its pull request 5105).
    pub fn has_telemetry_defect(&self) -> bool {
        if self.name == "apache-kafka-java" {
            return matches!(numbers(&self.version), [3 | 7, ..9, _]);
        }
        // A binding either appends librdkafka's version to its own, or has the same version.
        let version = match self.version.split_once("rdkafka-") {
            Some((_, version)) => version,
            None if self.name.contains("rdkafka") || self.name.starts_with("confluent-kafka") => {
                &self.version
            }
            None => return false,
        };
        numbers(version) < [2, 10, 1]
    }
}

/// Returns the major, minor and patch number of a version. A missing number is 0.
fn numbers(version: &str) -> [u32; 3] {
    let mut parts = version.trim_start_matches('v').split(['.', '-']);
    [(); 3].map(|()| parts.next().and_then(|part| part.parse().ok()).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_releases_have_a_defect() {
        for (name, version, expected) in [
            ("apache-kafka-java", "3.8.0", true),
            ("apache-kafka-java", "7.7.1-ccs", true),
            ("apache-kafka-java", "3.9.0", false),
            ("apache-kafka-java", "4.0.0", false),
            ("librdkafka", "2.5.0", true),
            ("librdkafka", "2.10.1", false),
            ("confluent-kafka-go", "2.10.0", true),
            ("confluent-kafka-python", "2.12.0-rdkafka-2.6.1", true),
            (
                "confluent-kafka-javascript",
                "1.6.0-librdkafka-2.12.0",
                false,
            ),
            ("kgo", "1.20.0", false),
        ] {
            let software = ClientSoftware::new(name, version);
            assert_eq!(software.has_telemetry_defect(), expected, "{software:?}");
        }
    }
}
