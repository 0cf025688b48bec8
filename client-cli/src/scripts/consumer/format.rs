//! [`Format`]: prints a record as Kafka's `DefaultMessageFormatter` does.

use bytes::Bytes;
use trimaran_kafka_client::Properties;
use trimaran_records::{Record, TimestampType};

use crate::scripts::{Options, Result, ScriptError, split_setting};

/// The deserialisers of Kafka that need no Java.
#[derive(Clone, Copy)]
enum Deserializer {
    /// The bytes are printed as they are.
    None,
    String,
    /// A signed big-endian number with this many bytes.
    Integer(usize),
}

impl Deserializer {
    fn parse(class: Option<&str>) -> Result<Self> {
        let Some(class) = class else {
            return Ok(Self::None);
        };
        match class.strip_prefix("org.apache.kafka.common.serialization.") {
            Some("StringDeserializer") => Ok(Self::String),
            Some("ShortDeserializer") => Ok(Self::Integer(2)),
            Some("IntegerDeserializer") => Ok(Self::Integer(4)),
            Some("LongDeserializer") => Ok(Self::Integer(8)),
            _ => Err(ScriptError::Usage(format!(
                "{class} is not supported, only Kafka's deserialisers for String, Short, Integer and \
                 Long"
            ))),
        }
    }

    fn text(self, bytes: &[u8]) -> std::result::Result<Vec<u8>, String> {
        match self {
            Self::None => Ok(bytes.to_vec()),
            Self::String => Ok(String::from_utf8_lossy(bytes).into_owned().into()),
            Self::Integer(size) if bytes.len() == size => {
                let sign = if bytes[0] < 0x80 { 0_i64 } else { -1 };
                let number = (bytes.iter()).fold(sign, |high, low| (high << 8) | i64::from(*low));
                Ok(number.to_string().into())
            }
            Self::Integer(size) => Err(format!(
                "the deserialiser needs {size} bytes, but the record has {}",
                bytes.len()
            )),
        }
    }
}

/// The formatter's properties.
pub(super) struct Format {
    properties: Properties,
    key: Deserializer,
    value: Deserializer,
    headers: Deserializer,
}

impl Format {
    pub(super) fn new(options: &Options) -> Result<Self> {
        let formatter = options.value("formatter");
        if let Some(class) = formatter.filter(|class| !class.ends_with(".DefaultMessageFormatter"))
        {
            return Err(ScriptError::Usage(format!("{class} is not supported")));
        }
        let file = options.value("formatter-config").map(Properties::read);
        let mut properties = file.transpose()?.unwrap_or_default();
        for part in ["key", "value"] {
            if let Some(class) = options.value(&format!("{part}-deserializer")) {
                properties.set(&format!("{part}.deserializer"), class);
            }
        }
        for setting in options.values("formatter-property") {
            let (key, value) = split_setting(setting)?;
            properties.set(key, value);
        }
        Ok(Self {
            key: Deserializer::parse(properties.get("key.deserializer"))?,
            value: Deserializer::parse(properties.get("value.deserializer"))?,
            headers: Deserializer::parse(properties.get("headers.deserializer"))?,
            properties,
        })
    }

    fn prints(&self, key: &str) -> bool {
        let value = self.properties.get(key);
        value.map_or(key == "print.value", |it| it.eq_ignore_ascii_case("true"))
    }

    fn literal(&self, key: &str, default: &'static str) -> &[u8] {
        let value = self.properties.0.get(key);
        value.map_or(default, String::as_str).as_bytes()
    }

    /// Returns the record's columns and the line separator.
    ///
    /// # Errors
    /// Fails if a deserialiser rejects the data.
    pub(super) fn line(
        &self,
        partition: i32,
        record: &Record,
        timestamp_type: TimestampType,
    ) -> std::result::Result<Vec<u8>, String> {
        let text = |deserializer: Deserializer, bytes: &Option<Bytes>| match bytes {
            Some(bytes) => deserializer.text(bytes),
            None => Ok(self.literal("null.literal", "null").to_vec()),
        };
        let mut columns: Vec<Vec<u8>> = Vec::new();
        if self.prints("print.timestamp") {
            columns.push(format!("{timestamp_type:?}:{}", record.timestamp.0).into());
        }
        if self.prints("print.partition") {
            columns.push(format!("Partition:{partition}").into());
        }
        if self.prints("print.offset") {
            columns.push(format!("Offset:{}", record.offset.0).into());
        }
        // Kafka's tool does not pass these two on to its formatter.
        for (key, label) in [("print.delivery", "Delivery"), ("print.epoch", "Epoch")] {
            if self.prints(key) {
                columns.push(format!("{label}:NOT_PRESENT").into());
            }
        }
        if self.prints("print.headers") {
            let mut headers = Vec::new();
            for header in &record.headers {
                headers.push([&header.key[..], b":", &text(self.headers, &header.value)?].concat());
            }
            columns.push(match headers.is_empty() {
                true => b"NO_HEADERS".to_vec(),
                false => headers.join(self.literal("headers.separator", ",")),
            });
        }
        if self.prints("print.key") {
            columns.push(text(self.key, &record.key)?);
        }
        if self.prints("print.value") {
            columns.push(text(self.value, &record.value)?);
        }
        let mut line = columns.join(self.literal("key.separator", "\t"));
        if !columns.is_empty() {
            line.extend(self.literal("line.separator", "\n"));
        }
        Ok(line)
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::RecordHeader;
    use trimaran_types::{Offset, Timestamp};

    use super::*;

    #[test]
    fn columns_have_kafkas_order_and_separators() {
        let record = Record {
            offset: Offset(7),
            timestamp: Timestamp(12),
            key: None,
            value: Some(Bytes::from_static(&[0xff, 0xff, 0xff, 0xfe])),
            headers: vec![RecordHeader {
                key: "h".into(),
                value: Some("v".into()),
            }],
        };
        let line = |arguments: &str| {
            let arguments = arguments.split(' ').map(str::to_owned).collect();
            let options = Options::parse(&super::super::SCRIPT, arguments).unwrap();
            let format = Format::new(&options).unwrap();
            format.line(3, &record, TimestampType::CreateTime)
        };
        let deserializer = "--value-deserializer org.apache.kafka.common.serialization";
        let all = ["key", "headers", "offset", "partition", "timestamp"]
            .map(|part| format!("--property print.{part}=true"))
            .join(" ");
        assert_eq!(
            line(&format!(
                "{all} --property key.separator=| {deserializer}.IntegerDeserializer"
            )),
            Ok(b"CreateTime:12|Partition:3|Offset:7|h:v|null|-2\n".to_vec())
        );
        assert_eq!(line("--topic t"), Ok(b"\xff\xff\xff\xfe\n".to_vec()));
        assert!(line(&format!("{deserializer}.LongDeserializer")).is_err());
    }
}
