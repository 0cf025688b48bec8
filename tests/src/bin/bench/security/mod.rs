//! Measures the cost of TLS, of 10,000 ACLs and of HTTP Basic, each relative to a baseline without it.
//!
//! The clusters keep their data in memory and do not flush, so that no disk hides or blurs the cost.

mod acls;
mod comparison;
mod load;
mod setup;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{Cluster, NodeName, free_port};

use self::comparison::{Comparison, Metric};
use self::load::{Action, Protocol, Target, Workload};
use super::options::Options;
use super::report::Report;

const PART: &str = "security";

/// A round must be long enough to complete many large requests on each connection.
const TLS_ROUND: Duration = Duration::from_millis(200);
/// The machine's speed changes little between two rounds that are this short.
const CPU_ROUND: Duration = Duration::from_millis(40);

const TLS_WORKLOADS: [Workload; 6] = [
    Workload(Protocol::Kafka, Action::SmallProduce),
    Workload(Protocol::Kafka, Action::LargeProduce),
    Workload(Protocol::Kafka, Action::LargeRead),
    Workload(Protocol::Http, Action::SmallProduce),
    Workload(Protocol::Http, Action::LargeProduce),
    Workload(Protocol::Http, Action::LargeRead),
];
/// A fixed cost per request has its largest share in the smallest requests.
const ACL_WORKLOADS: [Workload; 3] = [
    Workload(Protocol::Kafka, Action::SmallProduce),
    Workload(Protocol::Kafka, Action::SmallRead),
    Workload(Protocol::Http, Action::SmallProduce),
];
const BASIC_WORKLOADS: [Workload; 2] = [
    Workload(Protocol::Http, Action::SmallProduce),
    Workload(Protocol::Http, Action::SmallRead),
];

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    measure_tls(options, report).await.context("TLS")?;
    measure_acls(options, report).await.context("ACLs")?;
    measure_basic(options, report).await.context("HTTP Basic")
}

/// Compares a plaintext cluster with one that has TLS on every connection, logins and ACLs.
async fn measure_tls(options: &Options, report: &mut Report) -> Result<()> {
    let (plain, secure) = (setup::start_plain(3).await?, setup::start_secure(3).await?);
    let targets = [Target::plain(&plain), Target::logged_in(&secure)];
    let title = "TLS";
    comparison::print_header("TLS against plaintext; goal: at least 70 % of the requests/s");
    for workload in TLS_WORKLOADS {
        let run = Comparison::run(&targets, workload, options.tls_pairs(), TLS_ROUND);
        let comparison = run.await?;
        comparison.add_to_report(report, title, Metric::Throughput);
        comparison.add_to_report(report, title, Metric::CpuTime);
    }
    Ok(())
}

/// Compares a broker that has one ACL with one that has 10,000. Two processes differ in speed by
/// more than the goal, so they swap their ACLs halfway.
async fn measure_acls(options: &Options, report: &mut Report) -> Result<()> {
    let (first, second) = (setup::start_secure(1).await?, setup::start_secure(1).await?);
    let mut halves = Vec::new();
    for (few, many) in [(&first, &second), (&second, &first)] {
        acls::replace(few, &[acls::of_user()]).await?;
        acls::replace(many, &acls::of_all_teams()).await?;
        let targets = [Target::logged_in(few), Target::logged_in(many)];
        for workload in ACL_WORKLOADS {
            let pairs = options.cpu_pairs() / 2;
            halves.push(Comparison::run(&targets, workload, pairs, CPU_ROUND).await?);
        }
    }
    comparison::print_header("10,000 ACLs against one; goal: less than 102 % of the CPU time");
    let (before, after) = halves.split_at(ACL_WORKLOADS.len());
    for (before, after) in before.iter().zip(after) {
        let comparison = before.combine(after);
        comparison.add_to_report(report, "10,000 ACLs", Metric::CpuTime);
    }
    Ok(())
}

/// Compares two HTTPS listeners of one broker, of which only one requires a login.
async fn measure_basic(options: &Options, report: &mut Report) -> Result<()> {
    let open_address = format!("127.0.0.1:{}", free_port()?);
    let cluster = setup::start_with_open_listener(&open_address).await?;
    check_login_is_required(&cluster).await?;
    let targets = [
        Target::anonymous(&cluster, &open_address),
        Target::logged_in(&cluster),
    ];
    comparison::print_header("HTTP Basic against no login; goal: less than 105 % of the CPU time");
    for workload in BASIC_WORKLOADS {
        let comparison =
            Comparison::run(&targets, workload, options.cpu_pairs(), CPU_ROUND).await?;
        comparison.add_to_report(report, "HTTP Basic", Metric::CpuTime);
    }
    Ok(())
}

async fn check_login_is_required(cluster: &Cluster) -> Result<()> {
    let url = cluster.url(cluster.node(NodeName::Broker(1))?.address(), "/topics");
    let status = cluster
        .http_as(&Login::None)?
        .get(url)
        .send()
        .await?
        .status();
    ensure!(status == 401, "a request without a login returned {status}");
    Ok(())
}
