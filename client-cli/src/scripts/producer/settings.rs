//! [`Settings`]: the producer's properties, merged with the options that stand for them.

use std::str::FromStr;

use trimaran_kafka_client::Properties;
use trimaran_records::{Codec, Compression};

use crate::scripts::{Options, Result, ScriptError, client_properties, split_setting};

/// Each option overrides a property. A later entry takes precedence.
const OPTION_PROPERTIES: [(&str, &str); 6] = [
    ("batch-size", "batch.size"),
    ("max-partition-memory-bytes", "batch.size"),
    ("max-block-ms", "max.block.ms"),
    ("message-send-max-retries", "retries"),
    ("request-required-acks", "acks"),
    ("request-timeout-ms", "request.timeout.ms"),
];

/// The replicas that must have a batch before it counts as delivered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Acks {
    /// The client cannot send a request without a response, so it waits for the leader. The leader's
    /// error does not change the exit status.
    None,
    Leader,
    All,
}

pub(super) struct Settings {
    pub(super) acks: Acks,
    /// The size of a batch before compression. Records without a key change their partition as often.
    pub(super) batch_bytes: usize,
    pub(super) codec: Option<Codec>,
    pub(super) is_idempotent: bool,
    /// How often a batch is sent again after a broker's error, within `max.block.ms`.
    pub(super) retries: u32,
}

impl Settings {
    pub(super) fn new(options: &Options, properties: &Properties) -> Result<Self> {
        let acks = match properties.get("acks").unwrap_or("all") {
            "0" => Acks::None,
            "1" => Acks::Leader,
            text if text == "-1" || text.eq_ignore_ascii_case("all") => Acks::All,
            _ => return Err(usage("acks must be 0, 1, -1 or all")),
        };
        let retries = parsed(properties, "retries")?.unwrap_or(u32::MAX);
        let allows_idempotence = acks == Acks::All && retries > 0;
        let is_idempotent = parsed(properties, "enable.idempotence")?;
        if is_idempotent == Some(true) && !allows_idempotence {
            return Err(usage("enable.idempotence requires acks=all and retries"));
        }
        // Each line is sent at once and with fresh metadata, which satisfies any value of the first
        // three. The operating system sizes the socket's buffer, and the client has its own delays between attempts.
        for option in [
            "timeout",
            "metadata-expiry-ms",
            "max-memory-bytes",
            "socket-buffer-size",
            "retry-backoff-ms",
        ] {
            options.number::<i64>(option)?;
        }
        let batch_bytes: Option<usize> = parsed(properties, "batch.size")?;
        Ok(Self {
            acks,
            batch_bytes: batch_bytes.unwrap_or(16 * 1024).max(1),
            codec: codec(options)?,
            is_idempotent: is_idempotent.unwrap_or(allows_idempotence),
            retries,
        })
    }
}

/// Merges the file, `--command-property` and the options that stand for properties.
pub(super) fn properties(options: &Options) -> Result<Properties> {
    let mut properties = client_properties(options)?;
    for setting in options.values("command-property") {
        let (key, value) = split_setting(setting)?;
        properties.set(key, value);
    }
    for (option, key) in OPTION_PROPERTIES {
        if let Some(value) = options.value(option) {
            properties.set(key, value);
        }
    }
    let client_id = properties.0.entry("client.id".to_owned());
    client_id.or_insert_with(|| "console-producer".to_owned());
    Ok(properties)
}

fn parsed<T: FromStr>(properties: &Properties, key: &str) -> Result<Option<T>> {
    let parse = |text: &str| {
        let value = text.to_ascii_lowercase().parse();
        value.map_err(|_| usage(&format!("'{text}' is not a valid value of {key}")))
    };
    properties.get(key).map(parse).transpose()
}

/// As in Kafka, only the option selects a codec. It always overrides `compression.type`.
fn codec(options: &Options) -> Result<Option<Codec>> {
    let compression = match options.value("compression-codec") {
        None | Some("none") => Compression::None,
        Some("" | "gzip") => Compression::Gzip,
        Some("snappy") => Compression::Snappy,
        Some("lz4") => Compression::Lz4,
        Some("zstd") => Compression::Zstd,
        Some(_) => return Err(usage("the codec must be none, gzip, snappy, lz4 or zstd")),
    };
    Ok(Codec::from_compression(compression))
}

fn usage(message: &str) -> ScriptError {
    ScriptError::Usage(message.to_owned())
}
