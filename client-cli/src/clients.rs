//! `trimaran clients`: lists who is connected to the brokers, who still uses plaintext, and the
//! metrics that clients push.

use clap::Args;
use trimaran_api::paths;
use trimaran_api::rest::clients::{Client, ClientInstance, ClientKind, ClientList, ClientMetric};
use trimaran_types::ClientInstanceId;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, age, list, notice, table};

/// Arguments of `trimaran clients`.
#[derive(Debug, Args)]
#[command(
    after_help = "Each broker remembers a client for an hour after its last connection. \
    Before you remove ssl.allow.plaintext, check that this lists nobody:
  trimaran clients --plaintext"
)]
pub(crate) struct ClientsArguments {
    /// Show only the clients that connect without TLS.
    #[arg(long)]
    plaintext: bool,
    /// Show every metric that this client instance has pushed.
    #[arg(long, value_name = "ID", conflicts_with = "plaintext")]
    instance: Option<ClientInstanceId>,
}

impl ClientsArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let query = Vec::from_iter(self.instance.map(|id| ("instance", id.to_string())));
        let mut response: ClientList = connection.get(paths::CLIENTS, &query).await?;
        if self.plaintext {
            response.instances.clear();
            response.instances_truncated = false;
        }
        response
            .clients
            .retain(|client| !(self.plaintext && client.tls));
        if !response.unreachable_brokers.is_empty() {
            notice(&format!(
                "warning: the list lacks the clients of brokers that did not respond: {}",
                list(&response.unreachable_brokers)
            ));
        }
        if response.truncated || response.instances_truncated {
            notice("warning: the list is incomplete, because a broker has had too many clients");
        }
        let Some(id) = self.instance else {
            return printer.result(&response, |response| self.format_clients(response));
        };
        if response.instances.is_empty() {
            return Err(Failure::failed(format!(
                "no client instance {id} has pushed metrics recently; `trimaran clients` lists the instances"
            )));
        }
        for instance in &response.instances {
            if instance.omitted_metrics > 0 {
                let count = instance.omitted_metrics;
                notice(&format!(
                    "warning: {count} series exceeded the broker's limits"
                ));
            }
        }
        printer.result(&response, |response| format_metrics(&response.instances))
    }

    fn format_clients(&self, response: &ClientList) -> String {
        if response.clients.is_empty() {
            let kind = if self.plaintext { "plaintext " } else { "" };
            let is_complete = response.unreachable_brokers.is_empty() && !response.truncated;
            let scope = if is_complete {
                "within the last hour"
            } else {
                "in this incomplete list"
            };
            return format!("no {kind}clients {scope}");
        }
        let header = [
            "BROKER",
            "LISTENER",
            "TLS",
            "ADDRESS",
            "PRINCIPAL",
            "CONNECTIONS",
            "LAST-SEEN",
            "CLIENT-ID",
        ];
        let connections = table(&header, response.clients.iter().map(row).collect());
        if response.instances.is_empty() {
            return connections;
        }
        format!("{connections}\n\n{}", format_instances(&response.instances))
    }
}

fn format_instances(instances: &[ClientInstance]) -> String {
    let header = [
        "INSTANCE",
        "KIND",
        "LATENCY-MS",
        "MAX-MS",
        "THROTTLE-MS",
        "ERRORS",
        "RETRIES",
        "CONNECTS",
        "REPORTED",
        "CLIENT-ID",
    ];
    table(&header, instances.iter().map(instance_row).collect())
}

fn instance_row(instance: &ClientInstance) -> Vec<String> {
    let summary = &instance.summary;
    let unknown = || "-".to_owned();
    let time = |ms: Option<f64>| match ms {
        None => unknown(),
        // A client can report any number, and must not widen the column for all.
        Some(ms) if ms.abs() >= 1e9 => format!("{ms:.1e}"),
        Some(ms) => format!("{ms:.1}"),
    };
    let count = |count: Option<u64>| count.map_or_else(unknown, |count| count.to_string());
    let kind = match summary.kind {
        Some(ClientKind::Producer) => "producer",
        Some(ClientKind::Consumer) => "consumer",
        Some(ClientKind::ShareConsumer) => "share-consumer",
        None => "-",
    };
    let reported = if instance.terminated {
        "closed".to_owned()
    } else {
        age(Some(instance.reported_ms_ago))
    };
    vec![
        instance.instance_id.to_string(),
        kind.to_owned(),
        time(summary.latency_avg_ms),
        time(summary.latency_max_ms),
        time(summary.throttle_max_ms),
        count(summary.errors),
        count(summary.retries),
        count(summary.connections_opened),
        reported,
        instance.client_id.clone(),
    ]
}

/// Formats each instance above its series. There are several only if principals share an instance id.
fn format_metrics(instances: &[ClientInstance]) -> String {
    let sections = instances.iter().map(|instance| {
        let client = vec![
            instance.broker_id.to_string(),
            instance.address.clone(),
            instance.principal.clone(),
            format!("{}/{}", instance.software_name, instance.software_version),
            age(Some(instance.reported_ms_ago)),
            instance.client_id.clone(),
        ];
        let header = [
            "BROKER",
            "ADDRESS",
            "PRINCIPAL",
            "SOFTWARE",
            "REPORTED",
            "CLIENT-ID",
        ];
        let series = instance.metrics.iter().map(metric_row).collect();
        let series = table(&["METRIC", "VALUE", "LABELS"], series);
        format!("{}\n\n{series}", table(&header, vec![client]))
    });
    sections.collect::<Vec<_>>().join("\n\n")
}

fn metric_row(metric: &ClientMetric) -> Vec<String> {
    let labels = metric.labels.iter();
    let labels: Vec<String> = labels
        .map(|label| format!("{}={}", label.name, label.value))
        .collect();
    let value = format!("{:.3}", metric.value);
    let value = value.trim_end_matches('0').trim_end_matches('.');
    vec![metric.name.clone(), value.to_owned(), labels.join(",")]
}

fn row(client: &Client) -> Vec<String> {
    let last_seen = match client.connections {
        0 => age(Some(client.closed_ms_ago)),
        _ => "now".to_owned(),
    };
    vec![
        client.broker_id.to_string(),
        client.listener.clone(),
        if client.tls { "yes" } else { "no" }.to_owned(),
        client.address.clone(),
        client.principal.clone(),
        client.connections.to_string(),
        last_seen,
        client.client_id.clone(),
    ]
}

#[cfg(test)]
mod tests {
    use trimaran_types::BrokerId;

    use super::*;

    #[test]
    fn empty_list_says_whether_it_is_complete() {
        let arguments = ClientsArguments {
            plaintext: true,
            instance: None,
        };
        let mut response = ClientList::default();
        let text = arguments.format_clients(&response);
        assert_eq!(text, "no plaintext clients within the last hour");
        response.unreachable_brokers.push(BrokerId(2));
        let text = arguments.format_clients(&response);
        assert_eq!(text, "no plaintext clients in this incomplete list");
    }
}
