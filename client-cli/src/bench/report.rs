//! [`BenchReport`]: the results of `trimaran bench`.

use serde::Serialize;
use trimaran_load::Measurement;

use super::read_back::ReadBack;
use super::{Protocol, Workload};
use crate::failure::{Failure, Result};
use crate::output::{Report, counted, grouped};

/// The share of `--rate` below which a load counts as saturated.
const RATE_SHARE_MIN: f64 = 0.95;

/// The workload, and a result for each protocol.
#[derive(Debug, Serialize)]
pub(super) struct BenchReport {
    pub(super) workload: Workload,
    pub(super) results: Vec<ProtocolResult>,
}

/// The acknowledged writes of one protocol, and its reads.
#[derive(Debug, Serialize)]
pub(super) struct ProtocolResult {
    protocol: Protocol,
    replication_factor: usize,
    seconds: f64,
    records: u64,
    records_per_second: f64,
    /// The bytes of the values alone.
    bytes_per_second: f64,
    /// Whether the load was as high as the cluster and this client allowed.
    is_saturated: bool,
    latency_ms: Latencies,
    /// `None` if the records could not be read.
    read: Option<ReadResult>,
}

/// The records that were read back, including those of the warm-up.
#[derive(Debug, Serialize)]
struct ReadResult {
    seconds: f64,
    records: u64,
    records_per_second: f64,
    bytes_per_second: f64,
}

impl ReadResult {
    fn new(read: ReadBack, workload: Workload) -> Self {
        let seconds = read.elapsed.as_secs_f64();
        let records_per_second = read.records as f64 / seconds;
        Self {
            seconds,
            records: read.records,
            records_per_second,
            bytes_per_second: records_per_second * workload.record_bytes as f64,
        }
    }
}

/// The times from when a request was due until its acknowledgement.
#[derive(Debug, Serialize)]
struct Latencies {
    p50: f64,
    p90: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

impl ProtocolResult {
    pub(super) fn new(
        protocol: Protocol,
        workload: Workload,
        replication_factor: usize,
        measured: &Measurement,
        read: Option<ReadBack>,
    ) -> Result<Self> {
        if measured.requests() == 0 {
            return Err(
                Failure::failed("no request was sent during the measurement")
                    .try_next("a higher --rate, a smaller --batch or a longer --duration"),
            );
        }
        let batch = f64::from(workload.batch);
        let records_per_second = measured.requests_per_second() * batch;
        // One request may fall just outside the measurement.
        let rate_bound = records_per_second + batch / measured.elapsed.as_secs_f64();
        Ok(Self {
            protocol,
            replication_factor,
            seconds: measured.elapsed.as_secs_f64(),
            records: measured.requests() * u64::from(workload.batch),
            records_per_second,
            bytes_per_second: records_per_second * workload.record_bytes as f64,
            is_saturated: measured.has_backlog
                || workload
                    .rate
                    .is_none_or(|rate| rate_bound < f64::from(rate) * RATE_SHARE_MIN),
            latency_ms: Latencies {
                p50: measured.latency_ms(0.5),
                p90: measured.latency_ms(0.9),
                p99: measured.latency_ms(0.99),
                p999: measured.latency_ms(0.999),
                max: measured.latency_ms(1.0),
            },
            read: read.map(|read| ReadResult::new(read, workload)),
        })
    }

    fn row(&self) -> Vec<String> {
        let Latencies {
            p50,
            p90,
            p99,
            p999,
            max,
        } = self.latency_ms;
        let mut row = vec![
            self.protocol.name().to_owned(),
            grouped(self.records_per_second.round() as usize),
            format!("{:.2}", self.bytes_per_second / 1e6),
        ];
        row.extend([p50, p90, p99, p999, max].map(|ms| format!("{ms:.1}")));
        row.push(match &self.read {
            Some(read) => format!("{:.2}", read.bytes_per_second / 1e6),
            None => "-".to_owned(),
        });
        row
    }
}

impl BenchReport {
    pub(super) fn text(&self) -> String {
        let workload = self.workload;
        let replicas = self
            .results
            .first()
            .map_or(0, |result| result.replication_factor);
        let mut report = Report::default();
        report.paragraph(format!(
            "{} of {} bytes per request, up to {} in flight, {} with {}, acks={}",
            counted(workload.batch.into(), "record"),
            grouped(workload.record_bytes),
            counted(workload.concurrency.into(), "request"),
            counted(workload.partitions.into(), "partition"),
            counted(replicas as u64, "replica"),
            workload.acks.name(),
        ));
        let header = [
            "PROTOCOL",
            "RECORDS/S",
            "MB/S",
            "P50-MS",
            "P90-MS",
            "P99-MS",
            "P99.9-MS",
            "MAX-MS",
            "READ-MB/S",
        ];
        report.table(
            &header,
            self.results.iter().map(ProtocolResult::row).collect(),
        );
        for result in &self.results {
            if result.is_saturated && workload.rate.is_some() {
                report.paragraph(format!(
                    "The {} load did not reach --rate, so its latencies include the wait for earlier requests. Raise \
                     --batch or --concurrency, lower --rate, or check whether a quota applies.",
                    result.protocol.name()
                ));
            }
        }
        report.finish()
    }
}
