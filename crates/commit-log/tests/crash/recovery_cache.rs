//! [`RecoveryCache`]: checks crash states without recovering identical files twice.
//!
//! Recovery depends only on the files and on the topic ids with which the logs are opened. Many
//! crash states recur under other expectations, and most recover to the same few states.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use trimaran_sim_disk::{SimDisk, Tree};

use crate::expectations::{
    Branch, LogExpectation, Repairs, check_contents, recover, recover_again,
};

type Logs = Rc<[Option<Branch>]>;

#[derive(Default)]
pub(crate) struct RecoveryCache {
    /// What the first recovery found in each crash state.
    crashed: HashMap<u64, Logs>,
    /// What the second recovery found in each state that a first recovery left.
    recovered: HashMap<u64, Logs>,
    /// One copy of the records of each distinct log, which all entries share.
    branches: HashSet<Branch>,
}

impl RecoveryCache {
    /// Makes the checks of [`crate::expectations::check`]. Returns the repairs if the crash state
    /// is new.
    pub(crate) fn check(
        &mut self,
        tree: Tree,
        fingerprint: u64,
        expectations: &[LogExpectation],
    ) -> Result<Repairs, String> {
        let crashed_key = key(fingerprint, expectations);
        if let Some(logs) = self.crashed.get(&crashed_key) {
            for (number, (log, expectation)) in logs.iter().zip(expectations).enumerate() {
                let Some(contents) = log else { continue };
                check_contents(contents, expectation)
                    .map_err(|error| format!("log {number}: {error}"))?;
            }
            return Ok(Repairs::default());
        }
        let disk = SimDisk::from_tree(tree);
        let first = recover(&disk, expectations)?;
        let recovered_key = key(disk.fingerprint(), expectations);
        let logs = match self.recovered.get(&recovered_key) {
            Some(logs) if **logs == *first.logs => Rc::clone(logs),
            _ => {
                recover_again(&disk, expectations, &first)?;
                let logs = first
                    .logs
                    .iter()
                    .map(|log| Some(self.intern(log.as_ref()?)));
                let logs: Logs = logs.collect();
                self.recovered.insert(recovered_key, Rc::clone(&logs));
                logs
            }
        };
        self.crashed.insert(crashed_key, logs);
        Ok(first.repairs)
    }

    fn intern(&mut self, branch: &Branch) -> Branch {
        self.branches.insert(branch.clone());
        self.branches.get(branch).unwrap().clone()
    }
}

/// Combines a disk's fingerprint with the parts of the expectations that [`check_contents`] ignores.
fn key(fingerprint: u64, expectations: &[LogExpectation]) -> u64 {
    let mut hasher = DefaultHasher::new();
    fingerprint.hash(&mut hasher);
    for expectation in expectations {
        (expectation.generation, expectation.is_being_deleted).hash(&mut hasher);
    }
    hasher.finish()
}

#[test]
fn cached_crash_state_is_checked_against_each_expectation() {
    let (disk, mut cache) = (SimDisk::empty(), RecoveryCache::default());
    let mut check = |flushed_end| {
        let expectation = LogExpectation {
            flushed_end,
            ..LogExpectation::default()
        };
        cache.check(disk.live(), disk.fingerprint(), &[expectation])
    };
    check(None).unwrap();
    assert_eq!(
        check(Some(1)).unwrap_err(),
        "log 0: ends at 0, promised Some(1)"
    );
}
