//! [`FaultKind`]: the classes of faults, each of which a seed or `--faults` switches on or off.

use std::fmt;

use clap::ValueEnum;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum)]
pub(crate) enum FaultKind {
    /// A process is killed.
    Crash,
    /// A machine loses power and its unsynced data.
    PowerCut,
    /// All machines lose power together.
    TotalPowerCut,
    /// A process is stopped and later continues.
    Pause,
    /// A node stays down for minutes.
    LongAbsence,
    /// The nodes get SIGTERM and restart, one at a time.
    RollingRestart,
    /// The packets of a machine are delayed.
    Delay,
    /// The connections of a machine are reset repeatedly.
    DroppedConnections,
    /// A node, or a group of machines, is cut off from the others.
    Partition,
    /// A node can only send or only receive.
    OneWayPartition,
    /// A node cannot reach some nodes, but still reaches others.
    PartialPartition,
    /// A disk is slow.
    SlowDisk,
    /// A broker's disk is full.
    FullDisk,
    /// A disk fails writes or syncs.
    FailingDisk,
    /// A bit flips in a closed segment.
    Corruption,
    /// A broker loses one of two log directories while it joins the ISRs, and all brokers crash.
    LostDirectory,
    /// A broker loses its disk.
    WipedBroker,
    /// A controller loses its disk, and is removed from the quorum and added again.
    WipedController,
    /// A wall clock jumps forward or back, and later returns.
    ClockJump,
    /// The partitions of a topic move to other brokers.
    Reassignment,
    /// A reassignment is cancelled.
    CancelledReassignment,
    /// The quorum's leadership is transferred.
    QuorumTransfer,
    /// A running controller is removed from the quorum and replaced.
    QuorumChange,
    /// A broker crashes just before or after one of its next renames.
    CrashAtStep,
    /// Replicas move between the log directories of a broker, which may crash at any step.
    DirectoryMove,
    /// A broker loses its disk, and stays away until self-healing has replaced all its replicas.
    DestroyedBroker,
    /// One broker, or all, cannot reach the object store.
    StoreOutage,
    /// Requests to the store take seconds.
    SlowStore,
    /// Requests to the store fail, before or after they have taken effect.
    StoreErrors,
    /// Writes and deletions take effect long after they have failed, or their broker has been killed.
    LateStoreWrites,
    /// The store rejects the requests above a low rate.
    StoreThrottling,
    /// The store acknowledges segments that it has corrupted.
    CorruptUploads,
}

impl FaultKind {
    /// The faults that need tiered storage.
    pub(crate) const OF_STORE: [Self; 6] = [
        Self::StoreOutage,
        Self::SlowStore,
        Self::StoreErrors,
        Self::LateStoreWrites,
        Self::StoreThrottling,
        Self::CorruptUploads,
    ];

    /// Returns whether the fault destroys a copy of data. Such a fault starts only while all copies
    /// are intact, and only one at a time.
    pub(super) const fn is_destructive(self) -> bool {
        matches!(
            self,
            Self::Corruption
                | Self::DestroyedBroker
                | Self::LostDirectory
                | Self::WipedBroker
                | Self::WipedController
                | Self::QuorumChange
        )
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value().ok_or(fmt::Error)?;
        formatter.write_str(value.get_name())
    }
}
