//! Flattens nested TOML tables into dotted keys and string values.

use toml::Value;

use crate::ConfigError;

/// Returns every value under its dotted key. Arrays become comma-separated strings, as in Kafka's
/// properties files.
pub(crate) fn flatten(table: toml::Table) -> Result<Vec<(String, String)>, ConfigError> {
    let mut flat = Vec::new();
    flatten_into(String::new(), Value::Table(table), &mut flat)?;
    Ok(flat)
}

fn flatten_into(
    key: String,
    value: Value,
    flat: &mut Vec<(String, String)>,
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
            flat.push((key, texts.join(",")));
        }
        other => {
            let text = scalar_to_string(&key, other)?;
            flat.push((key, text));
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
        other => Err(ConfigError::invalid(
            key,
            &other.to_string(),
            "expected a string, a number, true or false",
        )),
    }
}
