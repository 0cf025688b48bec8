//! `trimaran dev reset`: deletes a stopped development cluster, and keeps the other files of its directory.

use std::io::ErrorKind;
use std::path::Path;

use serde_json::json;

use super::Layout;
use super::cluster::lock;
use super::control::project_cluster;
use crate::confirmation::{is_interactive, require_confirmation};
use crate::failure::{Failure, Result};
use crate::output::{Printer, notice};
use crate::profile::ProfileFile;

pub(super) fn run(directory: &Path, yes: bool, mut printer: Printer) -> Result {
    let shown = directory.display();
    let Some(layout) = Layout::open(directory)? else {
        let enclosing = project_cluster(directory.to_owned());
        if enclosing != directory {
            let message = format!(
                "the development cluster belongs to a parent directory, not to {shown}; nothing was deleted"
            );
            return Err(Failure::failed(message)
                .try_next(format!("trimaran dev reset --data {}", enclosing.display())));
        }
        return printer.result(&json!({ "deleted": false }), |_| {
            format!("there is no development cluster in {shown}")
        });
    };
    let _lock = lock(directory)
        .map_err(|failure| failure.try_next("stop it with Ctrl-C, and repeat the command"))?;
    let action = format!("delete the development cluster in {shown}");
    require_confirmation(yes || !is_interactive(), &action, "all its topics are lost")?;
    for path in layout.own_paths() {
        let removed = if path.is_dir() {
            std::fs::remove_dir_all(&path)
        } else {
            std::fs::remove_file(&path)
        };
        match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Failure::failed(format!(
                    "cannot delete {}: {error}",
                    path.display()
                )));
            }
            _ => {}
        }
    }
    if let Some(profile) = ProfileFile::load().ok().and_then(|file| file.default) {
        notice(&format!(
            "warning: without a development cluster, commands reach the default profile '{profile}'"
        ));
    }
    printer.result(&json!({ "deleted": true }), |_| {
        format!("the development cluster in {shown} was deleted")
    })
}
