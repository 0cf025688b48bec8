//! Reports where the traffic is: to `trimaran top` for the whole cluster, and to self-healing for
//! this broker.

use std::cmp::Reverse;

use trimaran_api::controller::LoadReport;
use trimaran_api::paths;
use trimaran_api::rest::top::{Top, TopEntry};
use trimaran_security::acl::{Operation, Resource};

use super::SummaryOps;
use crate::{OpResult, RequestContext};

/// The most entries of each kind that a broker reports.
const REPORTED_MAX: usize = 1_000;

impl SummaryOps {
    /// Returns the `limit` busiest topics, partitions and clients, and as many slow or rejected
    /// requests.
    ///
    /// # Errors
    /// Fails without Describe on the cluster.
    pub async fn top(&self, context: &RequestContext, limit: usize) -> OpResult<Top> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let (image, local) = (self.metadata.image(), async { Ok(self.report_top()) });
        let reports = self
            .collect_reports(&image, |_| true, paths::TOP_REPORT, local)
            .await;
        let merged = |list: fn(&Top) -> &Vec<TopEntry>| {
            busiest(
                reports.by_broker.values().flat_map(list).cloned().collect(),
                limit,
            )
        };
        let mut requests: Vec<_> = reports
            .by_broker
            .values()
            .flat_map(|it| it.requests.clone())
            .collect();
        requests.sort_by_key(|it| Reverse(it.at));
        requests.truncate(limit);
        if !self
            .authorizer
            .access(context)
            .is_visible(Operation::Alter, Resource::CLUSTER)
        {
            for request in requests
                .iter_mut()
                .filter(|it| it.error.is_some() && it.principal != context.principal.as_str())
            {
                request.cause.clear();
            }
        }
        Ok(Top {
            topics: merged(|it| &it.topics),
            partitions: merged(|it| &it.partitions),
            clients: merged(|it| &it.clients),
            requests,
            unreachable_brokers: reports.unreachable.into_iter().collect(),
        })
    }

    /// Returns this broker's part of [`Self::top`].
    pub fn report_top(&self) -> Top {
        let (image, rates) = (self.metadata.image(), self.traffic.rates());
        let named = rates.partitions().filter_map(|(id, entry)| {
            let topic = &image.topics.get(id.topic_id)?.name;
            Some((
                TopEntry {
                    name: topic.to_string(),
                    ..entry.clone()
                },
                TopEntry {
                    name: format!("{topic}-{}", id.partition),
                    ..entry
                },
            ))
        });
        let (topics, partitions) = named.unzip();
        Top {
            topics: busiest(topics, REPORTED_MAX),
            partitions: busiest(partitions, REPORTED_MAX),
            clients: busiest(rates.clients().collect(), REPORTED_MAX),
            requests: self.traffic.notable.recent(self.metadata.broker_id()),
            unreachable_brokers: Vec::new(),
        }
    }

    /// Returns what the planner of moves needs to know about this broker.
    pub async fn report_load(&self) -> LoadReport {
        // The sizes come first, so that no byte of a running copy is missed.
        let sizes = self.cluster.largest_local_replicas();
        let moving = self.replicas.dir_move_bytes_left();
        let mut directories = self.replicas.measure_headroom().await;
        for (target, bytes) in moving {
            directories
                .entry(target)
                .and_modify(|headroom| headroom.subtract(bytes));
        }
        let waiting = self.replicas.waiting_replicas().into_iter();
        let moves = self.replicas.dir_moves().into_iter();
        let mut traffic: Vec<_> = self
            .traffic
            .rates()
            .partitions()
            .map(|(id, it)| (id, bytes(&it) as u64))
            .collect();
        traffic.sort_unstable_by_key(|(_, rate)| Reverse(*rate));
        traffic.truncate(REPORTED_MAX);
        LoadReport {
            spare_bytes: directories
                .iter()
                .map(|(id, headroom)| (*id, headroom.wide))
                .collect(),
            usable_bytes: directories
                .iter()
                .map(|(id, headroom)| (*id, headroom.narrow))
                .collect(),
            waiting: waiting
                .map(|replica| replica.id)
                .take(REPORTED_MAX)
                .collect(),
            directory_moves: moves
                .map(|queued| queued.partition)
                .take(REPORTED_MAX)
                .collect(),
            sizes,
            traffic,
        }
    }
}

fn bytes(entry: &TopEntry) -> f64 {
    entry.produced_bytes + entry.fetched_bytes
}

/// Adds up the entries with the same name, and returns the `limit` busiest.
fn busiest(mut entries: Vec<TopEntry>, limit: usize) -> Vec<TopEntry> {
    entries.sort_by(|a, b| (&a.name, &a.principal).cmp(&(&b.name, &b.principal)));
    entries.dedup_by(|next, sum| {
        let is_same = (&next.name, &next.principal) == (&sum.name, &sum.principal);
        if is_same {
            sum.produced_records += next.produced_records;
            sum.produced_bytes += next.produced_bytes;
            sum.fetched_records += next.fetched_records;
            sum.fetched_bytes += next.fetched_bytes;
        }
        is_same
    });
    entries.sort_by(|a, b| bytes(b).total_cmp(&bytes(a)));
    entries.truncate(limit);
    entries
}
