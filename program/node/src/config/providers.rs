//! Replaces `${PROVIDER:[PATH:]KEY}` in values, as Kafka's built-in configuration providers do.

use std::collections::BTreeMap;
use std::path::Path;

use trimaran_config::ConfigError;

use super::values::{Values, elements, unusable};

const PROVIDERS: &str = "config.providers";

/// Takes the providers' settings from `values`, and expands the others. Unlike in Kafka, a missing key
/// is an error, because its placeholder could become a password.
pub(super) fn expand(
    values: &mut Values,
    variables: &BTreeMap<String, String>,
) -> Result<(), ConfigError> {
    let original = std::mem::take(values);
    let names = elements(original.get(PROVIDERS).unwrap_or_default());
    let classes: BTreeMap<&str, &str> = names
        .map(|it| {
            (
                it,
                original
                    .get(&format!("{PROVIDERS}.{it}.class"))
                    .unwrap_or_default(),
            )
        })
        .collect();
    for (key, entry) in original
        .iter()
        .filter(|(key, _)| !key.starts_with(PROVIDERS))
    {
        let mut parts = entry.value.split("${");
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            if let Some((placeholder, rest)) = part.split_once('}')
                && let Some((provider, argument)) = placeholder.split_once(':')
                && let Some(class) = classes.get(provider)
            {
                let value = provide(class, argument, variables).map_err(|cause| {
                    unusable(key, format!("cannot expand ${{{placeholder}}}: {cause}"))
                })?;
                expanded.extend([&value, rest]);
            } else {
                expanded.extend(["${", part]);
            }
        }
        values.set(key, expanded, entry.source.clone());
    }
    Ok(())
}

fn provide(
    class: &str,
    argument: &str,
    variables: &BTreeMap<String, String>,
) -> Result<String, String> {
    let (path, key) = argument.split_once(':').unwrap_or(("", argument));
    let value = match class.strip_prefix("org.apache.kafka.common.config.provider.") {
        Some("EnvVarConfigProvider") => variables.get(key).cloned(),
        Some("FileConfigProvider") => {
            let content = std::fs::read(path).map_err(|error| error.to_string())?;
            let mut value = None;
            let mut properties = java_properties::PropertiesIter::new_with_encoding(content.as_slice(), encoding_rs::UTF_8);
            properties.read_into(|name, text| if name == key { value = Some(text); }).map_err(|_| "the file is not in the properties format")?;
            value
        }
        Some("DirectoryConfigProvider") => {
            let content = std::fs::read_to_string(Path::new(path).join(key)).map_err(|error| error.to_string())?;
            Some(content.trim_end_matches(['\r', '\n']).to_owned())
        }
        _ => return Err("its class must be Kafka's EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider".to_owned()),
    };
    value.ok_or_else(|| format!("{key} is not defined"))
}
