//! `trimaran rebalance`: spreads replicas and leaders evenly across brokers and racks.

mod execute;
mod plan_text;

use std::path::PathBuf;

use clap::{ArgGroup, Args};
use serde_json::json;
use trimaran_api::controller::RebalancePlan;
use trimaran_api::{describe_json_error, paths};
use trimaran_types::BrokerId;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::Printer;
pub(crate) use execute::{execute_plan, wait_for_reassignments, with_retries};

/// Plan or execute a rebalance.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).args(["plan", "execute"])))]
pub(crate) struct RebalanceArguments {
    /// Show the planned reassignments. With '-o json', the output can be passed to --execute.
    #[arg(long)]
    plan: bool,
    /// Run the reassignments and wait for them to complete. Given a file, run the plan in it,
    /// unless the cluster has changed since it was created.
    #[arg(long, value_name = "PLAN", num_args = 0..=1)]
    execute: Option<Option<PathBuf>>,
}

impl RebalanceArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let moved = match self.execute {
            None => {
                let plan = fetch_plan(connection, None).await?;
                return printer.result(&plan, plan_text::format_plan);
            }
            Some(Some(file)) => {
                let planned = read_plan_file(&file)?;
                execute_plan(connection, &planned.plan).await?
            }
            Some(None) => rebalance_until_balanced(connection).await?,
        };
        let warning = fetch_plan(connection, None)
            .await
            .ok()
            .as_ref()
            .and_then(plan_text::omissions);
        printer.result(&json!({ "moved": moved }), |_| match (moved, warning) {
            (_, Some(warning)) => format!("{moved} partitions have moved. {warning}"),
            (0, _) => "the cluster is balanced; nothing had to move".to_owned(),
            _ => format!("{moved} partitions have moved"),
        })
    }
}

/// Plans and executes reassignments until the cluster is balanced. Returns the number of partitions
/// moved.
async fn rebalance_until_balanced(connection: &Connection) -> Result<usize> {
    let mut moved = 0;
    loop {
        let next_plan = fetch_feasible_plan(connection, None).await?;
        if next_plan.plan.data.is_empty() {
            return Ok(moved);
        }
        moved += execute_plan(connection, &next_plan.plan).await?;
    }
}

/// Fetches the next plan. Fails if a replica that must move cannot be moved.
pub(crate) async fn fetch_feasible_plan(
    connection: &Connection,
    excluded_broker: Option<BrokerId>,
) -> Result<RebalancePlan> {
    let next_plan = fetch_plan(connection, excluded_broker).await?;
    let Some(stuck) = next_plan.stuck.first() else {
        return Ok(next_plan);
    };
    let more = match next_plan.stuck.len() {
        1 => String::new(),
        count => format!(", and {} more with a similar problem", count - 1),
    };
    Err(Failure::failed(format!("{stuck}{more}")).try_next(
        "trimaran broker list   (brokers in service), trimaran reassign list   (ongoing \
         reassignments)",
    ))
}

/// Fetches a rebalance plan from the controllers.
async fn fetch_plan(
    connection: &Connection,
    excluded_broker: Option<BrokerId>,
) -> Result<RebalancePlan> {
    let query: Vec<(&str, String)> = excluded_broker
        .iter()
        .map(|broker| ("without", broker.to_string()))
        .collect();
    connection.get(paths::REBALANCE, &query).await
}

fn read_plan_file(file: &PathBuf) -> Result<RebalancePlan> {
    let file_error = |cause: String| Failure::failed(format!("{}: {cause}", file.display()));
    let text = std::fs::read_to_string(file).map_err(|error| file_error(error.to_string()))?;
    // Some editors start the file with a byte-order mark.
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
        file_error(format!("no plan: {}", describe_json_error(&error)))
            .try_next("trimaran rebalance --plan -o json > PLAN")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_file_may_have_crlf_and_a_byte_order_mark() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("plan.json");
        let text = "{\r\n \"plan\": { \"planned_for\": [1], \"data\": [] },\r\n \"has_more\": false, \
                    \"brokers\": [], \"stuck\": [] }\r\n";
        for mark in ["", "\u{feff}"] {
            std::fs::write(&file, format!("{mark}{text}")).unwrap();
            let planned = read_plan_file(&file).unwrap().plan.planned_for;
            assert_eq!(planned, Some(vec![BrokerId(1)]));
        }
        std::fs::write(&file, "NODE  RACK\n").unwrap();
        assert!(
            read_plan_file(&file)
                .unwrap_err()
                .message()
                .contains("no plan")
        );
    }
}
