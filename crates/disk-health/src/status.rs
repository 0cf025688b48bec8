//! [`DiskStatus`]: what a node reports about one directory.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A kind of call to a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DiskCall {
    /// A read that may wait for the device.
    Read,
    /// A write.
    Write,
    /// A sync of a file or a directory.
    Sync,
    /// The periodic test, which writes, syncs and reads a small file.
    Probe,
    /// The timer of a broker's measurements. It is late if the process gets no processor time, which delays
    /// its directories as a slow disk does.
    Timer,
}

impl DiskCall {
    pub(crate) const ALL: [Self; 5] = [
        Self::Read,
        Self::Write,
        Self::Sync,
        Self::Probe,
        Self::Timer,
    ];

    /// Returns the part of a sentence that precedes the duration of such calls.
    const fn symptom(self) -> &'static str {
        match self {
            Self::Read => "its reads take",
            Self::Write => "its writes take",
            Self::Sync => "its syncs take",
            Self::Probe => "its probes, which write, sync and read a small file, take",
            Self::Timer => "the process keeps pausing for",
        }
    }
}

/// The latest evidence of a lasting fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DiskFault {
    /// The slowest kind of call.
    pub call: DiskCall,
    /// How long such a call took, or has been running.
    pub duration_ms: u64,
    /// Whether the amount of data that the disk transfers explains that time.
    pub is_saturated: bool,
    /// The error, if calls fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl DiskFault {
    /// Returns the fault of a disk whose calls fail with `error`.
    pub const fn failing(error: String) -> Self {
        Self {
            call: DiskCall::Probe,
            duration_ms: 0,
            is_saturated: false,
            error: Some(error),
        }
    }

    /// Returns whether an operator needs to act even if the other disks are no better.
    pub const fn is_serious(&self) -> bool {
        const SERIOUS_MS: u64 = 1_000;
        self.error.is_some() || (!self.is_saturated && self.duration_ms >= SERIOUS_MS)
    }

    /// Returns `failing`, `saturated` or `slow`.
    pub const fn adjective(&self) -> &'static str {
        match (&self.error, self.is_saturated) {
            (Some(_), _) => "failing",
            (None, true) => "saturated",
            (None, false) => "slow",
        }
    }
}

impl fmt::Display for DiskFault {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(error) = &self.error {
            return formatter.write_str(error);
        }
        let symptom = self.call.symptom();
        write!(formatter, "{symptom} {} ms or more", self.duration_ms)
    }
}

/// The state of one directory, as its own node measures it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DiskStatus {
    /// The directory's path.
    pub path: String,
    /// The duration of the last probe, or of a current slow call if that is longer.
    pub latency_ms: u64,
    /// Whether the disk has been stalled for much of the last seconds, even if it works at this moment.
    #[serde(default)]
    pub is_suspect: bool,
    /// The free space of its file system at the last probe, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The fault, from two seconds after its start until the disk has worked well for a while.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<DiskFault>,
}

impl DiskStatus {
    /// Returns whether the next writes may fail for lack of space, although an idle node has had no error yet.
    pub fn is_full(&self) -> bool {
        const FREE_BYTES_MIN: u64 = 16 << 20;
        self.free_bytes.is_some_and(|free| free < FREE_BYTES_MIN)
    }

    /// Returns 0 if calls currently take less than 100 ms, 1 below 1 s, 2 below 10 s, and 3 if they take
    /// longer or fail. The steps are coarse, so that similar disks do not keep replacing each other.
    pub fn severity(&self) -> u32 {
        match self.recent_latency_ms() {
            _ if self.is_failing() => 3,
            ..100 => 0,
            100..1_000 => 1,
            1_000..10_000 => 2,
            10_000.. => 3,
        }
    }

    /// Returns the latency, which for a disk that stalls in bursts is that of the last burst.
    pub(crate) fn recent_latency_ms(&self) -> u64 {
        let current_fault = self.fault.as_ref().filter(|_| self.is_suspect);
        let of_fault = current_fault.map_or(0, |fault| fault.duration_ms);
        self.latency_ms.max(of_fault)
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.fault
            .as_ref()
            .is_some_and(|fault| fault.error.is_some())
    }
}
