//! Output formatting: tables for people and JSON for programs.

mod ages;
mod format;
mod printer;
mod progress;
mod tables;

pub(crate) use ages::{milliseconds, timestamp};
pub(crate) use format::OutputFormat;
pub(crate) use printer::{Printer, notice};
pub(crate) use progress::progress_bar;
pub(crate) use tables::{printable, table};
pub(crate) use trimaran_diagnosis::text::{age, grouped, list};
