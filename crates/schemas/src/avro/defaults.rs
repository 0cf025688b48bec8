//! Checks the defaults of fields by the rules of Avro's Java library.

use super::nodes::{Kind, NodeId, Table};
use super::{Budget, describe};
use crate::json_text::OrderedJson;
use crate::{DataError, SchemaError};

/// Checks the schema's own records. `text_bytes` determines how much work that may take.
pub(super) fn check(table: &Table, text_bytes: usize) -> Result<(), SchemaError> {
    let mut checker = Checker {
        table,
        budget: Budget::new(table, text_bytes, 0),
    };
    for node in &table.nodes[table.first_own..] {
        let Kind::Record(record) = &node.kind else {
            continue;
        };
        for field in &record.fields {
            let Some(default) = &field.default else {
                continue;
            };
            let expected = &table.nodes[field.node];
            let is_quoted_float = matches!(expected.kind, Kind::Float | Kind::Double)
                && default.as_str().is_some_and(|it| it.parse::<f64>().is_ok());
            let cause = match checker.fits(field.node, default, 0) {
                Ok(fits) if fits || is_quoted_float => continue,
                Ok(_) => format!(
                    "{} is not a value of the field's type, {}",
                    describe(default),
                    expected.label()
                ),
                Err(error) => error.message,
            };
            let (record, field) = (node.label(), &field.name);
            return Err(SchemaError::Invalid(format!(
                "invalid default of the field `{field}` in `{record}`: {cause}"
            )));
        }
    }
    Ok(())
}

struct Checker<'a> {
    table: &'a Table,
    budget: Budget,
}

impl<'a> Checker<'a> {
    fn fits(
        &mut self,
        id: NodeId,
        value: &'a OrderedJson<'a>,
        depth: usize,
    ) -> Result<bool, DataError> {
        self.budget.enter(depth)?;
        let parts: Vec<_> = match (&self.table.nodes[id].kind, value) {
            (Kind::Null, OrderedJson::Null)
            | (Kind::Boolean, OrderedJson::Bool(_))
            | (Kind::Float | Kind::Double, OrderedJson::Number(_))
            | (
                Kind::String | Kind::Bytes | Kind::Fixed(_) | Kind::Enum(_),
                OrderedJson::String(_),
            ) => return Ok(true),
            (Kind::Int, OrderedJson::Number(text)) => return Ok(text.parse::<i32>().is_ok()),
            (Kind::Long, OrderedJson::Number(text)) => return Ok(text.parse::<i64>().is_ok()),
            (Kind::Union(branches), _) => {
                let mut results = branches.iter().map(|it| self.fits(*it, value, depth + 1));
                return results.find(|it| *it != Ok(false)).unwrap_or(Ok(false));
            }
            (Kind::Array(id), OrderedJson::Array(items)) => {
                items.iter().map(|it| (*id, Some(it))).collect()
            }
            (Kind::Map(id), OrderedJson::Object(members)) => {
                members.iter().map(|it| (*id, Some(&it.1))).collect()
            }
            (Kind::Record(record), OrderedJson::Object(members)) => {
                self.budget
                    .spend(record.fields.len() * members.len() / 64)?;
                let fields = record.fields.iter();
                fields
                    .map(|it| (it.node, value.get(&it.name).or(it.default.as_ref())))
                    .collect()
            }
            _ => return Ok(false),
        };
        self.budget.spend(parts.len() / 8)?;
        let mut results = parts
            .into_iter()
            .map(|(id, part)| part.map_or(Ok(false), |it| self.fits(id, it, depth + 1)));
        results.find(|it| *it != Ok(true)).unwrap_or(Ok(true))
    }
}
