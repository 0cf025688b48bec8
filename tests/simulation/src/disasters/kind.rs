//! [`Disaster`]: the faults that the design does not tolerate.

use std::fmt;

use clap::ValueEnum;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Disaster {
    /// A broker's volume returns to an earlier moment.
    RestoredVolume,
    /// After a power cut, some files of a broker lack their latest synced writes.
    LostWrites,
    /// A broker loses a segment file.
    LostSegment,
    /// A broker loses up to three files of any kind, or the directory of a log.
    LostFile,
    /// A broker loses all its files.
    LostVolume,
    /// The clock of one node is wrong by days or years.
    WrongClock,
    /// Run-time overrides are set and removed.
    ChangedSettings,
    /// The volumes of any set of controllers return to earlier moments.
    RestoredController,
    /// Two controllers are lost, and the operator recovers the quorum from the third.
    LostMajority,
    /// A controller restarts at an address that no other node's file has.
    MovedController,
    /// A copy of a running controller or broker starts on another machine.
    CopiedNode,
}

impl Disaster {
    /// Returns whether the disaster changes the files of a stopped broker.
    pub(super) const fn damages_volume(self) -> bool {
        matches!(
            self,
            Self::RestoredVolume
                | Self::LostWrites
                | Self::LostSegment
                | Self::LostFile
                | Self::LostVolume
        )
    }
}

impl fmt::Display for Disaster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = self.to_possible_value().ok_or(fmt::Error)?;
        formatter.write_str(value.get_name())
    }
}
