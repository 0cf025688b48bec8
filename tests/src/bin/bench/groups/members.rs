//! Measures the time to a member's first record, reassignment after a session expires, and
//! rebalances of 100 members that share 1,000 partitions.

use std::time::Duration;

use anyhow::Result;
use tokio::time::Instant;
use trimaran_tests::client::{GroupConsumer, Rest, write_one};
use trimaran_tests::cluster::Cluster;
use trimaran_tests::until;

use super::Figure;
use crate::baseline::Baseline;
use crate::connection::Connection;
use crate::options::Options;
use crate::statistics::{largest, median, ms};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Session timeout of the member that is left to expire.
const SESSION: Duration = Duration::from_secs(1);
/// Session timeout of members that stay idle while others join.
const LONG_SESSION: Duration = Duration::from_secs(600);
const READ_WAIT: Duration = Duration::from_secs(10);
const SMALL_TOPIC_PARTITIONS: u32 = 6;
const LARGE_TOPIC_PARTITIONS: u32 = 1_000;

pub(super) async fn measure(options: &Options, cluster: &Cluster) -> Result<Vec<Figure>> {
    let (rest, admin) = cluster.clients()?;
    admin
        .create_topic("few", SMALL_TOPIC_PARTITIONS, 3, &[])
        .await?;
    write_one(&rest, "few", 0).await?;
    let mut figures = Vec::new();
    measure_first_record(options, &rest, &mut figures).await?;
    measure_session_expiry(options, &rest, &mut figures).await?;
    admin
        .create_topic("many", LARGE_TOPIC_PARTITIONS, 3, &[])
        .await?;
    measure_large_group(options, &rest, &mut figures).await?;
    Ok(figures)
}

/// Returns the median latency of a request to the no-op baseline server, in milliseconds.
async fn baseline_request_ms(rounds: usize) -> Result<f64> {
    let baseline = Baseline::start().await?;
    let mut connection = Connection::open(&baseline.address).await?;
    let request = b"POST /topics/x HTTP/1.1\r\nhost: x\r\ncontent-length: 25\r\n\r\n\
                    {\"records\":[{\"value\":1}]}";
    let mut times = Vec::new();
    for _ in 0..rounds * 20 {
        let start = Instant::now();
        connection.exchange(request).await?;
        times.push(ms(start.elapsed()));
    }
    Ok(median(&times))
}

/// Measures the time from subscription to the first record in a single-member group.
async fn measure_first_record(
    options: &Options,
    rest: &Rest,
    figures: &mut Vec<Figure>,
) -> Result<()> {
    let mut times = Vec::new();
    for round in 0..options.rounds() * 5 {
        let group = format!("lone-{round}");
        let mut member = GroupConsumer::create(rest, &group, "few", "a", SESSION).await?;
        let start = Instant::now();
        member.subscribe().await?;
        let records = member.read(READ_WAIT).await?;
        times.push(ms(start.elapsed()));
        anyhow::ensure!(!records.is_empty(), "nothing was read");
        member.leave().await?;
    }
    let label = "subscription to first record in a single-member group";
    let baseline_ms = baseline_request_ms(options.rounds()).await?;
    let baseline_ratio = median(&times) / baseline_ms;
    figures.push((format!("{label}, median"), median(&times), "ms"));
    figures.push((format!("{label}, longest"), largest(&times), "ms"));
    figures.push((
        format!("{label}, relative to a baseline request"),
        baseline_ratio,
        "x",
    ));
    Ok(())
}

/// Measures how long after a member's session expires its partitions are reassigned.
async fn measure_session_expiry(
    options: &Options,
    rest: &Rest,
    figures: &mut Vec<Figure>,
) -> Result<()> {
    let mut times = Vec::new();
    for round in 0..options.rounds() {
        let group = format!("mortal-{round}");
        let mut survivor = GroupConsumer::create(rest, &group, "few", "heir", LONG_SESSION).await?;
        survivor.subscribe().await?;
        let dead = GroupConsumer::create(rest, &group, "few", "dead", SESSION).await?;
        dead.subscribe().await?;
        let last_heartbeat = Instant::now();
        survivor.read(Duration::ZERO).await?;
        until("the dead member's partitions", TIMEOUT, async || {
            let has_all = survivor.partitions().await? == usize::try_from(SMALL_TOPIC_PARTITIONS)?;
            Ok(has_all.then_some(()))
        })
        .await?;
        times.push(ms(last_heartbeat.elapsed().saturating_sub(SESSION)));
        survivor.leave().await?;
    }
    let label = "session expiry until the member's partitions are reassigned".to_owned();
    figures.push((label, largest(&times), "ms"));
    Ok(())
}

/// Measures the time for one member to join and leave a large group.
async fn measure_large_group(
    options: &Options,
    rest: &Rest,
    figures: &mut Vec<Figure>,
) -> Result<()> {
    let count = options.group_members();
    let mut members = Vec::new();
    for number in 0..count {
        let name = format!("m{number}");
        let member = GroupConsumer::create(rest, "crowd", "many", &name, LONG_SESSION).await?;
        member.subscribe().await?;
        members.push(member);
    }
    let (mut joins, mut leaves) = (Vec::new(), Vec::new());
    for round in 0..options.rounds() {
        let name = format!("late-{round}");
        let late = GroupConsumer::create(rest, "crowd", "many", &name, LONG_SESSION).await?;
        let start = Instant::now();
        late.subscribe().await?;
        joins.push(ms(start.elapsed()));
        anyhow::ensure!(
            late.partitions().await? > 0,
            "the new member has no partitions"
        );
        let start = Instant::now();
        late.leave().await?;
        leaves.push(ms(start.elapsed()));
    }
    let mut assigned = 0;
    for member in &members {
        assigned += member.partitions().await?;
    }
    anyhow::ensure!(
        assigned == usize::try_from(LARGE_TOPIC_PARTITIONS)?,
        "{assigned} partitions are assigned"
    );
    let label = format!("{count} members over {LARGE_TOPIC_PARTITIONS} partitions");
    figures.push((format!("{label}: one member joins"), median(&joins), "ms"));
    figures.push((format!("{label}: one member leaves"), median(&leaves), "ms"));
    Ok(())
}
