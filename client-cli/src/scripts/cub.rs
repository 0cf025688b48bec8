//! Confluent's `cub`, which waits until a service is ready.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use trimaran_api::client::http_client;
use trimaran_kafka_client::{Client, Properties};
use trimaran_types::Backoff;

use super::{Options, Result, Script, ScriptError, client_config};

pub(super) const SCRIPT: Script = Script {
    name: "cub",
    commands: &["kafka-ready", "sr-ready"],
    options: "bootstrap_broker_list|b= config|c= security-protocol|s=",
    alternative: "'trimaran health'",
    run: |options| Box::pin(run(options)),
};

async fn run(options: &Options) -> Result {
    let positional: Vec<_> = options.positional.iter().map(String::as_str).collect();
    let usage = || {
        let forms =
            "expected 'kafka-ready -b SERVERS BROKERS SECONDS' or 'sr-ready HOST PORT SECONDS'";
        ScriptError::Usage(forms.to_owned())
    };
    let number = |text: &str| text.parse::<u32>().map_err(|_| usage());
    match positional[..] {
        ["kafka-ready", brokers, seconds] => {
            let (expected, seconds) = (number(brokers)?, number(seconds)?);
            let mut client = kafka_client(options)?;
            wait(seconds, async || count_brokers(&mut client, expected).await).await
        }
        ["sr-ready", host, port, seconds] => {
            let url = format!("http://{host}:{}/config", number(port)?);
            wait(number(seconds)?, async || check_registry(&url).await).await
        }
        _ => Err(usage()),
    }
}

/// Repeats `probe` after any failure, because even a user may be created while the script waits.
async fn wait(
    seconds: u32,
    mut probe: impl AsyncFnMut() -> std::result::Result<(), String>,
) -> Result {
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    let (mut backoff, mut cause) = (Backoff::from_millis(50, 500), "no response".to_owned());
    let probing = async {
        while let Err(latest) = probe().await {
            cause = latest;
            sleep(backoff.next_delay()).await;
        }
    };
    let finished = timeout_at(deadline, Box::pin(probing)).await;
    finished.map_err(|_| ScriptError::Failed(format!("not ready after {seconds} s: {cause}")))
}

/// `--security-protocol` only selects one of the listeners in ZooKeeper, so it has no effect.
fn kafka_client(options: &Options) -> Result<Client> {
    let file = options.value("config").map(Properties::read);
    let mut properties = file.transpose()?.unwrap_or_default();
    let servers = options.required("bootstrap_broker_list")?;
    properties.set("bootstrap.servers", servers);
    let mut config = client_config(&properties)?;
    config.retry_timeout = Duration::ZERO;
    Ok(Client::new(config))
}

async fn count_brokers(client: &mut Client, expected: u32) -> std::result::Result<(), String> {
    let metadata = client.metadata(Some(&[])).await;
    match metadata.map_err(|error| error.to_string())?.brokers.len() {
        found if found >= expected as usize => Ok(()),
        found => Err(format!("expected {expected} brokers, but found {found}")),
    }
}

async fn check_registry(url: &str) -> std::result::Result<(), String> {
    let failed = |error: reqwest::Error| error.to_string();
    let http = http_client(Duration::from_secs(5)).map_err(failed)?;
    let response = http.get(url).send().await.map_err(failed)?;
    let response = response.error_for_status().map_err(failed)?;
    match (response.text().await.map_err(failed)?).contains("compatibilityLevel") {
        true => Ok(()),
        false => Err(format!("{url} does not belong to a schema registry")),
    }
}
