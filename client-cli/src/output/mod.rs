//! Output formatting: tables for people and JSON for programs.

mod ages;
mod format;
mod printer;
mod progress;
mod report;
mod tables;
mod width;

pub(crate) use ages::{milliseconds, timestamp};
pub(crate) use format::OutputFormat;
pub(crate) use printer::{Printer, notice, write_in_background};
pub(crate) use progress::{byte_progress_bar, progress_bar};
pub(crate) use report::{Report, counted};
pub(crate) use tables::{printable, table};
pub(crate) use trimaran_diagnosis::text::{age, grouped, list};
pub(crate) use width::{fit, hang, terminal_width};
