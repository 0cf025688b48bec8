//! The backup of a standby: its checkpoints must restore as consistently as those of its source (P-TIER).

use tokio::time::sleep;

use super::generation::Generation;
use super::state::OperatorState;
use super::{Outcome, Run};
use crate::checks::restore;
use crate::runtime::random;

const STAGES: usize = 3;

impl Run<'_> {
    /// Mirrors running clients during faults, destroys both clusters, and restores checkpoints of the standby.
    pub(super) async fn restore_standby(&self) -> Outcome {
        let (source, standby) = (&self.a, &self.b);
        restore::back_up_all_topics(&standby.cluster).await?;
        OperatorState::create(source).await?;
        let recorder = self.results.recorder.clone();
        let clients = Generation::start(source, recorder, self.results).await?;
        self.stage("create", standby.create_mirror(source)).await?;
        for _ in 0..STAGES {
            let wait = async {
                sleep(random::seconds(10, 30)).await;
                Ok(())
            };
            self.stage("back up", wait).await?;
        }
        standby.wait_for_cut().await?;
        clients.stop().await?;
        source.cluster.nodes().for_each(|node| node.kill());
        Box::pin(restore::check(
            &standby.cluster,
            &standby.plan,
            self.results,
        ))
        .await
    }
}
