//! Compatibility of the keywords without subschemas: types, enumerations, bounds and patterns.

use std::cmp::Ordering;

use serde_json::{Number, Value};

use super::Checker;
use crate::json::excerpt;
use crate::json::graph::{Node, types};

/// A bound's keyword, the types that it limits, and the rules against adding and tightening it.
type BoundRule = (&'static str, u8, &'static str, &'static str);

#[rustfmt::skip]
const BOUNDS: [BoundRule; 12] = [
    ("maximum", types::NUMBER, "MAXIMUM_ADDED", "MAXIMUM_DECREASED"),
    ("minimum", types::NUMBER, "MINIMUM_ADDED", "MINIMUM_INCREASED"),
    ("exclusiveMaximum", types::NUMBER, "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"),
    ("exclusiveMinimum", types::NUMBER, "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"),
    ("maxLength", types::STRING, "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"),
    ("minLength", types::STRING, "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"),
    ("maxItems", types::ARRAY, "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"),
    ("minItems", types::ARRAY, "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"),
    ("maxContains", types::ARRAY, "MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"),
    ("minContains", types::ARRAY, "MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"),
    ("maxProperties", types::OBJECT, "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"),
    ("minProperties", types::OBJECT, "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"),
];

impl Checker<'_> {
    pub(super) fn compare_types(&mut self, reader: &Node, written: u8) {
        let rejected = written & !reader.types();
        if rejected == 0 {
            return;
        }
        let rule = if rejected == written {
            "TYPE_CHANGED"
        } else {
            "TYPE_NARROWED"
        };
        self.report(rule, || {
            let written = types::describe(written);
            match reader.types() {
                0 => format!("the writer allows {written}, but the reader accepts no value"),
                accepted => format!(
                    "the writer allows {written}, but the reader accepts only {}; keep the \
                     writer's types",
                    types::describe(accepted)
                ),
            }
        });
    }

    /// Compares the keywords that apply to the `shared` types, which both schemas allow.
    pub(super) fn compare_scalars(&mut self, reader: &Node, writer: &Node, shared: u8) {
        self.compare_values(reader, writer, shared);
        for rule in BOUNDS {
            if rule.1 & shared != 0 {
                self.compare_bound(rule, reader, writer);
            }
        }
        if shared & types::NUMBER != 0 {
            self.compare_multiples(reader, writer);
        }
        if shared & types::STRING != 0
            && let Some(pattern) = reader.assertions.get("pattern")
        {
            match writer.assertions.get("pattern") {
                None => self.report_keyword("PATTERN_ADDED", "pattern", reader, writer),
                Some(written) if written == pattern => {}
                Some(_) => self.report_keyword("PATTERN_CHANGED", "pattern", reader, writer),
            }
        }
        let is_unique =
            |node: &Node| node.assertions.get("uniqueItems") == Some(&Value::Bool(true));
        if shared & types::ARRAY != 0 && is_unique(reader) && !is_unique(writer) {
            self.report_keyword("UNIQUE_ITEMS_ADDED", "uniqueItems", reader, writer);
        }
    }

    fn compare_values(&mut self, reader: &Node, writer: &Node, shared: u8) {
        let Some(accepted) = &reader.values else {
            return;
        };
        let is_constant = reader.assertions.contains_key("const");
        let keyword = if is_constant { "const" } else { "enum" };
        let Some(written) = &writer.values else {
            // `null` is the only value of its type.
            if shared != types::NULL {
                self.report_keyword("ENUM_ARRAY_ADDED", keyword, reader, writer);
            }
            return;
        };
        if !self.spend(written.len()) {
            return;
        }
        let mut relevant = written.iter().filter(|(mask, _)| mask & shared != 0);
        let Some((_, missing)) = relevant.find(|value| !accepted.contains(*value)) else {
            return;
        };
        let rule = if accepted.is_subset(written) {
            "ENUM_ARRAY_NARROWED"
        } else {
            "ENUM_ARRAY_CHANGED"
        };
        self.at(&[keyword], |checker| {
            checker.report(rule, || {
                let value = excerpt(missing);
                format!("the writer allows the value {value}; list it in the reader's `enum`")
            });
        });
    }

    fn compare_bound(&mut self, rule: BoundRule, reader: &Node, writer: &Node) {
        let (keyword, limited_types, added, tightened) = rule;
        let Some(bound) = number(reader, keyword) else {
            return;
        };
        let is_lower = keyword.starts_with("min") || keyword == "exclusiveMinimum";
        let tighter = if is_lower {
            Ordering::Greater
        } else {
            Ordering::Less
        };
        // Every length and count is at least 0.
        let is_trivial = is_lower && limited_types != types::NUMBER && bound.as_u64() == Some(0);
        match number(writer, keyword) {
            None if !is_trivial => self.report_keyword(added, keyword, reader, writer),
            Some(written) if order(bound, written) == Some(tighter) => {
                self.report_keyword(tightened, keyword, reader, writer);
            }
            _ => {}
        }
    }

    fn compare_multiples(&mut self, reader: &Node, writer: &Node) {
        let Some(divisor) = number(reader, "multipleOf") else {
            return;
        };
        let rule = match number(writer, "multipleOf") {
            None => "MULTIPLE_OF_ADDED",
            Some(written) if is_multiple(written, divisor) => return,
            Some(written) if is_multiple(divisor, written) => "MULTIPLE_OF_EXPANDED",
            Some(_) => "MULTIPLE_OF_CHANGED",
        };
        self.report_keyword(rule, "multipleOf", reader, writer);
    }

    fn report_keyword(&mut self, rule: &'static str, keyword: &str, reader: &Node, writer: &Node) {
        let describe = |node: &Node| match node.assertions.get(keyword) {
            Some(value) => excerpt(&value.to_string()),
            None => "absent".to_owned(),
        };
        self.at(&[keyword], |checker| {
            checker.report(rule, || {
                format!(
                    "`{keyword}` is {} for the reader and {} for the writer, so the reader rejects \
                     values that the writer allows; loosen or remove it",
                    describe(reader),
                    describe(writer)
                )
            });
        });
    }
}

fn number<'a>(node: &'a Node, keyword: &str) -> Option<&'a Number> {
    node.assertions.get(keyword)?.as_number()
}

/// Compares 64-bit integers exactly, and other numbers as floats.
fn order(left: &Number, right: &Number) -> Option<Ordering> {
    match (left.as_i128(), right.as_i128()) {
        (Some(left), Some(right)) => Some(left.cmp(&right)),
        _ => left.as_f64()?.partial_cmp(&right.as_f64()?),
    }
}

fn is_multiple(value: &Number, divisor: &Number) -> bool {
    if let (Some(value), Some(divisor)) = (value.as_u64(), divisor.as_u64()) {
        return value.checked_rem(divisor) == Some(0);
    }
    let (Some(value), Some(divisor)) = (value.as_f64(), divisor.as_f64()) else {
        return false;
    };
    // Decimal fractions are inexact: 0.3 / 0.1 is 2.9999999999999996.
    let quotient = value / divisor;
    (quotient - quotient.round()).abs() < quotient * 4.0 * f64::EPSILON
}
