//! `trimaran clients`: lists who is connected to the brokers, and who still uses plaintext.

use clap::Args;
use trimaran_api::paths;
use trimaran_api::rest::clients::{Client, ClientList};

use crate::connection::Connection;
use crate::failure::Result;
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
}

impl ClientsArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let mut response: ClientList = connection.get(paths::CLIENTS, &[]).await?;
        response
            .clients
            .retain(|client| !(self.plaintext && client.tls));
        if !response.unreachable_brokers.is_empty() {
            notice(&format!(
                "warning: the list lacks the clients of brokers that did not respond: {}",
                list(&response.unreachable_brokers)
            ));
        }
        if response.truncated {
            notice("warning: the list is incomplete, because a broker has had too many clients");
        }
        printer.result(&response, |response| self.format_clients(response))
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
        table(&header, response.clients.iter().map(row).collect())
    }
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
        let arguments = ClientsArguments { plaintext: true };
        let mut response = ClientList::default();
        let text = arguments.format_clients(&response);
        assert_eq!(text, "no plaintext clients within the last hour");
        response.unreachable_brokers.push(BrokerId(2));
        let text = arguments.format_clients(&response);
        assert_eq!(text, "no plaintext clients in this incomplete list");
    }
}
