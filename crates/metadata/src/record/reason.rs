//! The reasons for partition and broker changes. Their strings are stored in the log and must never
//! change.

use serde::{Deserialize, Serialize};

macro_rules! reasons {
    ($($(#[$about:meta])* pub enum $name:ident {
        $($(#[$of:meta])* $reason:ident = $text:literal,)*
    })*) => {$(
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        pub enum $name {
            $($(#[$of])* #[serde(rename = $text)] $reason,)*
        }

        impl $name {
            /// Returns the string stored in the log.
            pub const fn text(self) -> &'static str {
                match self {
                    $(Self::$reason => $text,)*
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.text())
            }
        }
    )*};
}

reasons! {
    /// Why a partition last changed.
    pub enum ChangeReason {
        /// The partition was created.
        Created = "created",
        /// A replica's broker was fenced.
        BrokerFenced = "broker-fenced",
        /// A replica's broker was unfenced.
        BrokerUnfenced = "broker-unfenced",
        /// A replica's broker began a controlled shutdown.
        ControlledShutdown = "controlled-shutdown",
        /// A replica's broker was permanently removed from the cluster.
        BrokerUnregistered = "broker-unregistered",
        /// The leader reported replicas that caught up.
        IsrExpanded = "isr-expanded",
        /// The leader reported replicas that fell behind.
        IsrShrunkByLag = "isr-shrunk-by-lag",
        /// A replica's broker restarted after an unclean shutdown, so the replica may be missing
        /// records.
        ReplicaUncleanRestart = "replica-unclean-restart",
        /// A replica's broker restarted without the log directory that held the replica.
        DiskReplaced = "disk-replaced",
        /// A broker reported that the replica's log directory failed.
        DirectoryFailed = "directory-failed",
        /// A broker reported that its replica is corrupt or missing.
        ReplicaDamaged = "replica-damaged",
        /// A broker reported that it has the log of a replica previously considered lost.
        ReplicaRestored = "replica-restored",
        /// The leader reported that it has recovered.
        LeaderRecovered = "leader-recovered",
        /// A leader was elected among the replicas that hold every acknowledged record.
        Elected = "elected",
        /// The last known leader was re-elected, because it may be the only replica with the newest
        /// records.
        ElectedLastKnown = "elected-last-known",
        /// Unclean election was enabled, and the elected leader may be missing acknowledged
        /// records.
        ElectedUncleanly = "elected-uncleanly",
        /// A reassignment is in progress or has ended.
        Reassigned = "reassigned",
        /// The minimum ISR was lowered, so replicas outside the ISR are not eligible any more.
        MinIsrLowered = "min-isr-lowered",
        /// The leader resubmitted the current ISR to bump the partition epoch. This fences an
        /// earlier ISR change request that received no response.
        IsrConfirmed = "isr-confirmed",
        /// A broker reported that its replica keeps committed records which the leader lacks. This
        /// reason needs `metadata.version` 12.
        RecordsKept = "records-kept",
        /// A broker reported the offsets that the salvage of its replica has lost. This reason needs
        /// `metadata.version` 12.
        Salvaged = "salvaged",
    }

    /// Why a broker's registration last changed.
    pub enum FenceReason {
        /// The broker registered. It stays fenced until it has caught up with the metadata log.
        Registered = "registered",
        /// The same broker incarnation registered again, and its state was preserved.
        RegistrationAmended = "registration-amended",
        /// The broker caught up with the metadata log and was unfenced.
        CaughtUp = "caught-up",
        /// The broker sent no heartbeat within the session timeout.
        SessionTimeout = "session-timeout",
        /// The broker's session connection broke and a new connection was refused, so its process
        /// has exited.
        ConnectionRefused = "connection-refused",
        /// The broker requested to be fenced.
        Requested = "requested",
        /// The broker requested a controlled shutdown and is transferring its leaderships.
        ControlledShutdown = "controlled-shutdown",
        /// The controller approved the broker's request to shut down.
        ShutDown = "shut-down",
        /// The broker reported a failed log directory.
        DirectoryFailed = "directory-failed",
    }
}

impl ChangeReason {
    /// Returns whether releases before `metadata.version` 12 cannot read this reason.
    pub const fn needs_version_12(self) -> bool {
        matches!(self, Self::RecordsKept | Self::Salvaged)
    }
}
