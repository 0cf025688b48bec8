//! Determines whether this process may write a directory, and advises the operator if it may not.

use std::fs;
use std::io::{Error, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::fs::{Access, AtFlags, CWD, StatVfsMountFlags};
use rustix::io::Errno;
use rustix::process::{getegid, geteuid};

use super::{DirectoryRole, UnusableDirectory, belongs_to_volume, is_partition_name};
use crate::Deployment;

/// Returns the top-level entries that a node modifies. It ignores all others, including the
/// subdirectory `controller` of a combined node.
const fn own_entries(role: DirectoryRole) -> &'static [&'static str] {
    match role {
        DirectoryRole::Broker => &["LOCK", "meta.properties", "logs", "metadata"],
        DirectoryRole::Controller => &["LOCK", "raft", "raft.synced-end"],
    }
}

/// Fails if this process cannot create `directory`, or cannot write to it or to the node's files.
pub(super) fn check(directory: &Path, role: DirectoryRole) -> Result<(), UnusableDirectory> {
    let inaccessible = |path: &Path, cause: Error| {
        advice(directory, path, &cause).map_or(Ok(()), |advice| {
            Err(UnusableDirectory::Inaccessible {
                path: path.to_owned(),
                cause,
                advice,
            })
        })
    };
    let existing = nearest_existing(directory);
    let needed = match existing == directory {
        true => needed_access(true),
        false => Access::WRITE_OK | Access::EXEC_OK,
    };
    // The final dot makes the check fail for a file.
    if let Err(cause) = probe(&existing.join("."), needed) {
        return inaccessible(directory, cause);
    }
    let own = own_entries(role).iter().map(|name| directory.join(name));
    let mut pending: Vec<_> = own.map(|path| (path.is_dir(), path)).collect();
    while let Some((is_directory, path)) = pending.pop() {
        if let Err(cause) = probe(&path, needed_access(is_directory)) {
            inaccessible(&path, cause)?;
        } else if is_directory {
            let entries = fs::read_dir(&path).into_iter().flatten();
            pending.extend(entries.map_while(Result::ok).filter_map(|entry| {
                let is_directory = entry.file_type().ok()?.is_dir();
                let name = entry.file_name().into_string().ok()?;
                // The only nested directories in use are partitions; retired logs are not opened.
                let is_used = match is_directory {
                    true => is_partition_name(&name),
                    false => !belongs_to_volume(&name),
                };
                is_used.then(|| (is_directory, entry.path()))
            }));
        }
    }
    Ok(())
}

fn needed_access(is_directory: bool) -> Access {
    match is_directory {
        true => Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK,
        false => Access::READ_OK | Access::WRITE_OK,
    }
}

/// Asks the kernel whether this process has the `needed` access to `path`.
fn probe(path: &Path, needed: Access) -> Result<(), Error> {
    let Err(error) = rustix::fs::access(path, needed) else {
        return Ok(());
    };
    // Only this call considers capabilities, but the seccomp filters of older container runtimes
    // reject it, so its error is not meaningful.
    if rustix::fs::accessat(CWD, path, needed, AtFlags::EACCESS).is_ok() {
        return Ok(());
    }
    // The kernel reports the permissions first, but they cannot be changed on a read-only mount.
    let is_read_only = error == Errno::ACCESS
        && rustix::fs::statvfs(path).is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::RDONLY));
    Err(if is_read_only { Errno::ROFS } else { error }.into())
}

/// Returns `path` or its closest ancestor that this process can see.
fn nearest_existing(path: &Path) -> &Path {
    let existing = path.ancestors().find(|ancestor| ancestor.exists());
    existing.unwrap_or_else(|| Path::new("."))
}

/// Returns the likely cause and the remedy if `error`, which occurred at `path`, results from the
/// node's setup and will recur until the operator fixes it.
pub fn directory_advice(path: &Path, error: &Error) -> Option<String> {
    advice(path, path, error)
}

/// Returns the advice for `path`, which is `directory` or an entry below it.
fn advice(directory: &Path, path: &Path, error: &Error) -> Option<String> {
    let (uid, gid) = (geteuid().as_raw(), getegid().as_raw());
    let existing = nearest_existing(path);
    let directory = directory.display();
    let remedy = match (error.kind(), Deployment::detect()) {
        (ErrorKind::NotADirectory, _) => {
            return Some("a component of the path is a file, not a directory".to_owned());
        }
        (ErrorKind::ReadOnlyFilesystem, deployment) => {
            let remedy = match deployment {
                // The process may also run in an image that the operator has built.
                Deployment::Machine => {
                    "without ':ro'. A systemd unit with ProtectSystem=strict may write only to the \
                     paths in ReadWritePaths=: add the directory there ('systemctl edit' creates a \
                     drop-in for it)"
                }
                Deployment::Container => "without ':ro'",
                Deployment::Kubernetes => "without readOnly",
            };
            format!(
                "It is mounted read-only for this process: choose a directory on a writable \
                 volume, or mount the volume {remedy}"
            )
        }
        (ErrorKind::PermissionDenied, Deployment::Kubernetes) => format!(
            "Mount a volume there, and set the pod's securityContext.fsGroup to {gid}. If the volume \
             ignores that, run chown -R {uid}:{gid} on its source"
        ),
        (ErrorKind::PermissionDenied, _) => {
            let first = match existing == path {
                true => "Give this user ownership and write permission",
                false => "Create it, let this user enter its parents, and give this user ownership",
            };
            format!(
                "{first} (chown -R {uid}:{gid} {directory}; for a container, on the volume's \
                 source), or run as the owner. In Kubernetes, set the pod's \
                 securityContext.fsGroup to {gid}"
            )
        }
        _ => return None,
    };
    let owner = fs::metadata(existing).map(|metadata| {
        format!(
            ", and {} belongs to uid {} with mode {:o}",
            existing.display(),
            metadata.uid(),
            metadata.mode() & 0o7777
        )
    });
    let owner = owner.unwrap_or_default();
    Some(format!("this process runs as uid {uid}{owner}. {remedy}"))
}
