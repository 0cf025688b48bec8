//! Raises and checks the process's limit on open files and connections.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The descriptors needed besides those of connections: active logs, open indexes, inter-node
/// streams and a reserve.
const OTHER_FILES: u64 = 4_096;

/// Raises the soft limit to the hard limit. Logs a warning if that is too low for `connections_max`
/// connections on each of two listeners, because logs cannot roll when descriptors run out.
pub(super) fn raise_limit(connections_max: usize) {
    let before = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: before.maximum,
        maximum: before.maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    let limit = getrlimit(Resource::Nofile).current;
    let needed = required_descriptors(connections_max);
    // `None` means unlimited.
    if limit.is_some_and(|limit| limit < needed) {
        tracing::warn!(
            limit,
            needed,
            "the limit on open files is low, so connections may exhaust the file descriptors \
             needed for logs; raise it (ulimit -n, LimitNOFILE) or lower max.connections"
        );
    }
}

fn required_descriptors(connections_max: usize) -> u64 {
    u64::try_from(connections_max)
        .unwrap_or(u64::MAX)
        .saturating_mul(2)
        .saturating_add(OTHER_FILES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn soft_limit_is_raised_to_the_hard_limit() {
        raise_limit(1);
        let limit = getrlimit(Resource::Nofile);
        assert_eq!(limit.current, limit.maximum);
        assert_eq!(required_descriptors(4_096), 12_288);
        assert_eq!(required_descriptors(usize::MAX), u64::MAX);
    }
}
