//! Flattens nested TOML tables into dotted keys and string values.

use std::collections::BTreeMap;

use toml::Value;

use crate::ConfigError;

/// Returns every value under its dotted key. Arrays become comma-separated strings, as in Kafka's
/// properties files.
pub(crate) fn flatten(table: toml::Table) -> Result<BTreeMap<String, String>, ConfigError> {
    let mut flat = BTreeMap::new();
    flatten_into(String::new(), Value::Table(table), &mut flat)?;
    Ok(flat)
}

fn flatten_into(
    key: String,
    value: Value,
    flat: &mut BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    match value {
        Value::Table(table) => {
            for (name, value) in table {
                let nested_key = if key.is_empty() {
                    name
                } else {
                    format!("{key}.{name}")
                };
                flatten_into(nested_key, value, flat)?;
            }
        }
        Value::Array(items) => {
            let mut texts = Vec::with_capacity(items.len());
            for item in items {
                texts.push(scalar_to_string(&key, item)?);
            }
            flat.insert(key, texts.join(","));
        }
        other => {
            let text = scalar_to_string(&key, other)?;
            flat.insert(key, text);
        }
    }
    Ok(())
}

fn scalar_to_string(key: &str, value: Value) -> Result<String, ConfigError> {
    match value {
        Value::String(text) => Ok(text),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Float(number) => Ok(number.to_string()),
        Value::Boolean(flag) => Ok(flag.to_string()),
        other => Err(ConfigError::Value {
            key: key.to_owned(),
            value: other.to_string(),
            cause: "expected a string, a number, true or false".to_owned(),
        }),
    }
}
