//! Output formatting: tables for people and JSON for programs.

mod ages;
mod counts;
mod format;
mod printer;
mod tables;

pub(crate) use ages::{age, milliseconds, timestamp};
pub(crate) use counts::{counted, grouped, list};
pub(crate) use format::OutputFormat;
pub(crate) use printer::{Printer, notice};
pub(crate) use tables::table;
