//! [`TransactionCounts`] and [`TransactionMetrics`]: the transaction metrics.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use trimaran_coordinator::TransactionState;
use trimaran_records::TransactionEnd;

/// Counters of transaction outcomes on this broker. Clones are cheap and share the same counters.
#[derive(Debug, Clone, Default)]
pub struct TransactionCounts {
    committed: Counter,
    aborted: Counter,
    timed_out: Counter,
}

/// The outcomes of one round, which are added to the counters once their records are committed.
#[derive(Debug, Default)]
pub(super) struct OutcomeCounts {
    committed: u64,
    aborted: u64,
    timed_out: u64,
}

impl OutcomeCounts {
    pub(super) const fn add(&mut self, end: TransactionEnd) {
        match end {
            TransactionEnd::Commit => self.committed += 1,
            TransactionEnd::Abort => self.aborted += 1,
        }
    }

    /// Counts a timeout. The resulting abort is counted separately.
    pub(super) const fn add_timeout(&mut self) {
        self.timed_out += 1;
    }
}

impl TransactionCounts {
    pub(super) fn add(&self, outcomes: &OutcomeCounts) {
        self.committed.inc_by(outcomes.committed);
        self.aborted.inc_by(outcomes.aborted);
        self.timed_out.inc_by(outcomes.timed_out);
    }
}

/// The transaction metrics of one scrape: the current states and the counters.
#[derive(Debug)]
pub struct TransactionMetrics {
    counts: TransactionCounts,
    gauges: Option<StateGauges>,
}

#[derive(Debug, Default)]
struct StateGauges {
    open: Gauge,
    ending: Gauge,
}

impl TransactionMetrics {
    /// Creates the metrics. `states` is `None` if a coordinator did not respond. The gauges are
    /// then omitted, because a partial count would suggest that the other transactions had ended.
    pub fn new(counts: TransactionCounts, states: Option<&[TransactionState]>) -> Self {
        let gauges = states.map(|states| {
            let gauges = StateGauges::default();
            for state in states {
                match state {
                    TransactionState::Ongoing => {
                        gauges.open.inc();
                    }
                    TransactionState::PrepareCommit | TransactionState::PrepareAbort => {
                        gauges.ending.inc();
                    }
                    _ => {}
                }
            }
            gauges
        });
        Self { counts, gauges }
    }

    /// Registers all metrics under their full names.
    pub fn register(self, registry: &mut Registry) {
        let broker_registry = registry.sub_registry_with_prefix("trimaran_broker");
        if let Some(StateGauges { open, ending }) = self.gauges {
            let help = "Open transactions that this broker coordinates; read_committed consumers wait \
                 for them";
            broker_registry.register("transactions_open", help, open);
            let help = "Transactions whose commit or abort markers are still being written";
            broker_registry.register("transactions_ending", help, ending);
        }
        let help = "Transactions that were committed";
        broker_registry.register("transactions_committed", help, self.counts.committed);
        let help = "Transactions that were aborted, for any reason";
        broker_registry.register("transactions_aborted", help, self.counts.aborted);
        let help = "Transactions that were aborted because they took longer than \
         transaction.timeout.ms of their producer";
        broker_registry.register("transactions_timed_out", help, self.counts.timed_out);
    }
}
