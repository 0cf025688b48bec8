//! [`WrongClocks`]: shifts the wall clocks of single nodes.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use super::preload::compile;
use super::{ClusterSpec, Node};

const SOURCE: &str = include_str!("wrong-clock.c");

/// A preloaded library that shifts a process's wall clock. All clocks are initially right.
#[derive(Debug)]
pub struct WrongClocks {
    dir: TempDir,
}

impl WrongClocks {
    /// Compiles the library. If there is no C compiler, prints the reason and returns `None`.
    pub fn build() -> Result<Option<Self>> {
        let clocks = Self {
            dir: tempfile::tempdir()?,
        };
        Ok(compile(SOURCE, &clocks.library())?.then_some(clocks))
    }

    /// Returns `spec` with the library preloaded into every node.
    pub fn apply_to(&self, spec: ClusterSpec) -> ClusterSpec {
        spec.environment("LD_PRELOAD", self.library())
            .environment("WRONG_CLOCKS", self.dir.path())
    }

    /// Sets how many days the clock of the node's current process is ahead.
    pub fn set(&self, node: &Node, days: i64) -> Result<()> {
        let process = node.process_id().context("the node is not running")?;
        let temporary = self.dir.path().join("new");
        std::os::unix::fs::symlink((days * 86_400).to_string(), &temporary)?;
        Ok(std::fs::rename(
            temporary,
            self.dir.path().join(process.to_string()),
        )?)
    }

    fn library(&self) -> PathBuf {
        self.dir.path().join("wrong-clock.so")
    }
}
