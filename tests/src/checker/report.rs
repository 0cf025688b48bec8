//! [`Report`]: collects the anomalies that the checks find.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use super::{Anomaly, Check};
use crate::history::{
    Acknowledgement, AdminRead, AdminWrite, Attempt, DeleteRecords, Delivery, EndOffset, Event,
    FinalRead, InvalidRequest, Leadership, OffsetCommit, OffsetFetch, ProducerInit,
    RejectedPosition, SchemaLookup, SchemaRegistration, SubjectVersions, Transaction,
    UnreadableBatch,
};

/// Maximum number of anomalies kept for each check. One lost log can cause millions.
pub(super) const ANOMALIES_PER_CHECK_MAX: usize = 100;

/// Evidence that is copied only if an anomaly is kept.
pub(super) trait Operation {
    /// Returns the history entry, if there is one.
    fn event(&self) -> Option<Event>;
}

macro_rules! operations {
    ($($entry:ty),*) => {$(
        impl Operation for $entry {
            fn event(&self) -> Option<Event> {
                Some(self.clone().into())
            }
        }
    )*};
}

operations! {
    Acknowledgement, AdminRead, AdminWrite, Attempt, DeleteRecords, Delivery, EndOffset,
    InvalidRequest, Leadership, OffsetCommit, OffsetFetch, ProducerInit, RejectedPosition,
    SchemaLookup, SchemaRegistration, SubjectVersions, Transaction, UnreadableBatch
}

impl Operation for Event {
    fn event(&self) -> Option<Event> {
        Some(self.clone())
    }
}

impl Operation for FinalRead {
    /// Returns the read without its records.
    fn event(&self) -> Option<Event> {
        Some(Event::FinalRead(Self {
            topic: self.topic.clone(),
            through: self.through.clone(),
            records: Vec::new(),
            ..*self
        }))
    }
}

impl<T: Operation + ?Sized> Operation for &T {
    fn event(&self) -> Option<Event> {
        T::event(*self)
    }
}

impl<T: Operation> Operation for Option<T> {
    fn event(&self) -> Option<Event> {
        self.as_ref().and_then(T::event)
    }
}

/// The anomalies found so far.
#[derive(Default)]
pub(super) struct Report {
    anomalies: BTreeMap<Check, Vec<Anomaly>>,
}

impl Report {
    /// Adds an anomaly, unless its check has reached the limit.
    pub(super) fn add(
        &mut self,
        check: Check,
        subject: impl Display,
        evidence: fmt::Arguments<'_>,
        operations: &[&dyn Operation],
    ) {
        let anomalies = self.anomalies.entry(check).or_default();
        if anomalies.len() < ANOMALIES_PER_CHECK_MAX {
            anomalies.push(Anomaly {
                check,
                subject: subject.to_string(),
                evidence: evidence.to_string(),
                operations: operations.iter().filter_map(|it| it.event()).collect(),
            });
        }
    }

    /// Returns the anomalies in the order of [`Check::ALL`].
    pub(super) fn into_anomalies(self) -> Vec<Anomaly> {
        self.anomalies.into_values().flatten().collect()
    }
}
