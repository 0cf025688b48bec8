//! Notices when an operator has discarded a log that was set aside, so that `health` stops listing it.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use super::Replicas;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

impl Replicas {
    /// Recounts the logs that were set aside whenever one of them is gone. Runs until dropped.
    pub async fn watch_set_aside_logs(self: Arc<Self>) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if !self.dirs.set_aside_dirs().is_empty() {
                let replicas = Arc::clone(&self);
                // The next round repeats a check that has failed.
                drop(trimaran_runtime::spawn_blocking(move || replicas.check_set_aside()).await);
            }
        }
    }

    /// Opens each known directory, which costs far less than listing all logs. Blocks.
    fn check_set_aside(&self) {
        let known = self.dirs.set_aside_dirs();
        let is_any_gone = self.dirs.working().any(|dir| {
            let disk = &dir.dir.context().disk;
            let mut paths = known.iter().map(|log| &log.path);
            paths.any(|path| {
                let is_gone = |error: std::io::Error| error.kind() == ErrorKind::NotFound;
                path.starts_with(dir.dir.logs_dir()) && disk.open_dir(path).is_err_and(is_gone)
            })
        });
        if is_any_gone {
            self.dirs.recount_set_aside();
        }
    }
}
