//! What programs are written against goes on working: the commands, routes, fields of answers and
//! settings that a release had. A row may be added, never changed or taken away, unless its answer was
//! wrong.

mod answers;
mod commands;
mod settings;
mod surface;
