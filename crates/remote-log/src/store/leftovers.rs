//! Deletes the temporary files of a store in a directory. A write creates `KEY#NUMBER` and renames it, so a broker
//! that is killed leaves that file.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

/// A temporary file beside an object may belong to a running write until it has this age.
const WRITE_DURATION_MAX: Duration = Duration::from_secs(3_600);

/// Deletes the temporary files below `folder`, and the folders that become empty.
pub(super) fn delete(folder: &Path) -> io::Result<()> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        result => result?,
    };
    let (mut temporary, mut has_objects) = (Vec::new(), false);
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            delete(&entry.path())?;
        } else if is_temporary(&entry.file_name().to_string_lossy()) {
            temporary.push(entry);
        } else {
            has_objects = true;
        }
    }
    for entry in temporary {
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if !has_objects || age() > Some(WRITE_DURATION_MAX) {
            match fs::remove_file(entry.path()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    // This fails unless the folder is empty.
    let _ = fs::remove_dir(folder);
    Ok(())
}

fn is_temporary(name: &str) -> bool {
    let suffix = name.rsplit_once('#');
    suffix.is_some_and(|(_, number)| number.parse::<u64>().is_ok())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn only_a_recent_temporary_file_beside_objects_stays() {
        let root = tempfile::tempdir().unwrap();
        let table = [
            ("purged/0/a.segment#1", 0, false),
            ("live/0/manifest", 9_000, true),
            ("live/0/a.segment#1", 9_000, false),
            ("live/0/b.segment#1", 0, true),
        ];
        for (name, age_seconds, _) in table {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            let modified = SystemTime::now() - Duration::from_secs(age_seconds);
            let file = fs::File::create(path).unwrap();
            file.set_modified(modified).unwrap();
        }
        delete(root.path()).unwrap();
        for (name, _, stays) in table {
            assert_eq!(root.path().join(name).exists(), stays, "{name}");
        }
        assert!(!root.path().join("purged").exists());
    }
}
