//! A member's first record, the death of a member, and a hundred members that share a thousand partitions.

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
const FEW: u32 = 6;
const MANY: u32 = 1_000;

pub(super) async fn measure(options: &Options, cluster: &Cluster) -> Result<Vec<Figure>> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("few", FEW, 3, &[]).await?;
    write_one(&rest, "few", 0).await?;
    let mut figures = Vec::new();
    first_records(options, &rest, &mut figures).await?;
    deaths(options, &rest, &mut figures).await?;
    admin.create_topic("many", MANY, 3, &[]).await?;
    many_members(options, &rest, &mut figures).await?;
    Ok(figures)
}

/// What a request costs that does nothing, in milliseconds.
async fn bare_request(rounds: usize) -> Result<f64> {
    let baseline = Baseline::start().await?;
    let mut connection = Connection::open(&baseline.address).await?;
    let request = b"POST /topics/x HTTP/1.1\r\nhost: x\r\ncontent-length: 25\r\n\r\n\
                    {\"records\":[{\"value\":1}]}";
    let mut times = Vec::new();
    for _ in 0..rounds * 20 {
        let began = Instant::now();
        connection.exchange(request).await?;
        times.push(ms(began.elapsed()));
    }
    Ok(median(&times))
}

/// From a lone member's subscription to its first record.
async fn first_records(options: &Options, rest: &Rest, figures: &mut Vec<Figure>) -> Result<()> {
    let mut times = Vec::new();
    for round in 0..options.rounds() * 5 {
        let group = format!("lone-{round}");
        let mut member = GroupConsumer::create(rest, &group, "few", "a", SESSION).await?;
        let began = Instant::now();
        member.subscribe().await?;
        let records = member.read(READ_WAIT).await?;
        times.push(ms(began.elapsed()));
        anyhow::ensure!(!records.is_empty(), "nothing was read");
        member.leave().await?;
    }
    let what = "a lone member's subscription to its first record";
    let bare = bare_request(options.rounds()).await?;
    let times_bare = median(&times) / bare;
    figures.push((format!("{what}, median"), median(&times), "ms"));
    figures.push((format!("{what}, longest"), largest(&times), "ms"));
    figures.push((format!("{what}, in bare requests"), times_bare, "x"));
    Ok(())
}

/// Measures how long after a member's session expires its partitions are reassigned.
async fn deaths(options: &Options, rest: &Rest, figures: &mut Vec<Figure>) -> Result<()> {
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
            let has_all = survivor.partitions().await? == usize::try_from(FEW)?;
            Ok(has_all.then_some(()))
        })
        .await?;
        times.push(ms(last_heartbeat.elapsed().saturating_sub(SESSION)));
        survivor.leave().await?;
    }
    let what = "a dead member's partitions with another, after its session".to_owned();
    figures.push((what, largest(&times), "ms"));
    Ok(())
}

/// Measures the time for one member to join and leave a large group.
async fn many_members(options: &Options, rest: &Rest, figures: &mut Vec<Figure>) -> Result<()> {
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
        let began = Instant::now();
        late.subscribe().await?;
        joins.push(ms(began.elapsed()));
        anyhow::ensure!(late.partitions().await? > 0, "it has no partitions");
        let began = Instant::now();
        late.leave().await?;
        leaves.push(ms(began.elapsed()));
    }
    let mut held = 0;
    for member in &members {
        held += member.partitions().await?;
    }
    anyhow::ensure!(held == usize::try_from(MANY)?, "{held} partitions are held");
    let of = format!("{count} members over {MANY} partitions");
    figures.push((format!("{of}: another one joins"), median(&joins), "ms"));
    figures.push((format!("{of}: one leaves"), median(&leaves), "ms"));
    Ok(())
}
