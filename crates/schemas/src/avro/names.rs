//! Checks names by the rules of the specification, as Confluent's registry does for a new schema.

use super::nodes::{Kind, Table};
use crate::SchemaError;

/// Checks the names, namespaces, fields and symbols of the schema's own types.
pub(super) fn check(table: &Table) -> Result<(), SchemaError> {
    for node in &table.nodes[table.first_own..] {
        let mut names: Vec<&str> = node.name.iter().flat_map(|it| it.full.split('.')).collect();
        match &node.kind {
            Kind::Record(record) => names.extend(record.positions.keys().map(String::as_str)),
            Kind::Enum(values) => names.extend(values.symbols.iter().map(String::as_str)),
            _ => {}
        }
        if let Some(name) = names.into_iter().find(|it| !is_valid(it)) {
            return Err(SchemaError::Invalid(format!(
                "invalid name `{name:.200}` in `{}`: a name has only ASCII letters, digits and `_`, \
                 and does not start with a digit; rename it, or configure validateNewSchemas=false",
                node.label()
            )));
        }
    }
    Ok(())
}

fn is_valid(name: &str) -> bool {
    name.starts_with(|it: char| !it.is_ascii_digit())
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || it == '_')
}
