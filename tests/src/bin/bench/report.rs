//! [`Report`]: prints results as they arrive and writes them as JSON at the end.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde::Serialize;

/// A single benchmark result.
#[derive(Debug, Serialize)]
struct Figure {
    part: &'static str,
    what: String,
    value: f64,
    unit: &'static str,
}

/// The results of a run, with a description of the machine.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    machine: BTreeMap<String, String>,
    figures: Vec<Figure>,
}

impl Report {
    pub(crate) fn new(machine: BTreeMap<String, String>) -> Self {
        for (name, value) in &machine {
            println!("{name}: {value}");
        }
        Self {
            machine,
            figures: Vec::new(),
        }
    }

    /// Records a result and prints it.
    pub(crate) fn add(&mut self, part: &'static str, what: String, value: f64, unit: &'static str) {
        println!("{part:<20} {what:<72} {value:>10.2} {unit}");
        self.record(part, what, value, unit);
    }

    /// Records a result without printing it, for parts that print their own table.
    pub(crate) fn record(
        &mut self,
        part: &'static str,
        what: String,
        value: f64,
        unit: &'static str,
    ) {
        self.figures.push(Figure {
            part,
            what,
            value,
            unit,
        });
    }

    pub(crate) fn write(&self, path: &Path) -> Result<()> {
        let text = serde_json::to_vec_pretty(self)?;
        std::fs::write(path, text).with_context(|| format!("cannot write {}", path.display()))
    }
}
