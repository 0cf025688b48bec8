//! [`Row`]: one row of the produce table.

use std::fmt;

/// The parameters of one produce benchmark row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Row {
    /// The number of records per request.
    pub(crate) records: usize,
    pub(crate) acks: &'static str,
    pub(crate) connections: usize,
}

impl Row {
    /// Returns all rows in the order in which they are measured.
    pub(crate) fn all() -> Vec<Self> {
        let mut rows = Vec::new();
        for records in [1, 500] {
            for connections in [1, 64] {
                for acks in ["leader", "all"] {
                    rows.push(Self {
                        records,
                        acks,
                        connections,
                    });
                }
            }
        }
        rows
    }

    /// Returns the names of all rows as a comma-separated list.
    pub(crate) fn names() -> String {
        let names: Vec<String> = Self::all().iter().map(Self::to_string).collect();
        names.join(", ")
    }

    /// Returns the row called `name`, or an error that lists the valid names.
    pub(crate) fn named(name: &str) -> Result<Self, String> {
        let matching_row = Self::all().into_iter().find(|row| row.to_string() == name);
        matching_row.ok_or_else(|| {
            format!(
                "no row is called '{name}'; valid rows are {}",
                Self::names()
            )
        })
    }
}

/// Formats the row as `RECORDS/ACKS/CONNECTIONS`.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (records, acks, connections) = (self.records, self.acks, self.connections);
        write!(f, "{records}/{acks}/{connections}")
    }
}
