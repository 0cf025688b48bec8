//! Starts the group and transaction coordinators.

use std::sync::Arc;

use tokio::sync::watch;
use trimaran_metadata::MetadataImage;

use super::data_plane::DataPlane;
use super::tasks::Tasks;
use crate::coordinators::groups::Coordinators;
use crate::coordinators::runtime::ReplicaGrowth;
use crate::coordinators::transactions::{
    MarkerWriter, TransactionCoordinators, TransactionsContext,
};
use crate::ops::status::problems::Problems;
use crate::peer::routing::PartitionRouter;
use crate::server::config::BrokerConfig;

pub(super) fn start(
    config: &BrokerConfig,
    images: &watch::Receiver<Arc<MetadataImage>>,
    data_plane: &DataPlane,
    router: &PartitionRouter,
    problems: &Problems,
    tasks: &Tasks,
) -> (Arc<Coordinators>, Arc<TransactionCoordinators>) {
    let replicas = &data_plane.replicas;
    let groups = Arc::new(Coordinators::new(
        config.broker_id,
        images.clone(),
        Arc::clone(replicas) as _,
        Arc::clone(&data_plane.controllers),
        config.groups.clone(),
    ));
    let running = Arc::clone(&groups).run();
    tasks.run_forever("group coordinators", &data_plane.stop, running);
    replicas.set_marker_writer(Arc::clone(&groups) as _);
    let transactions = Arc::new(TransactionCoordinators::new(
        config.broker_id,
        images.clone(),
        Arc::clone(replicas) as _,
        Arc::clone(&data_plane.controllers),
        TransactionsContext::new(
            config.transactions.clone(),
            MarkerWriter::new(images.clone(), router.clone()),
        ),
    ));
    let running = Arc::clone(&transactions).run();
    tasks.run_forever("transaction coordinators", &data_plane.stop, running);
    for (topic, loading) in [
        (&config.groups.topic, groups.loading()),
        (&config.transactions.topic, transactions.loading()),
    ] {
        problems.watch_coordinators(topic.name, loading.clone());
        let growth = Arc::new(ReplicaGrowth::new(
            config.broker_id,
            topic.clone(),
            images.clone(),
            Arc::clone(&data_plane.controllers),
        ));
        let running = Arc::clone(&growth).run();
        tasks.run_forever("internal topic replicas", &data_plane.stop, running);
        problems.add_source(move || growth.problem().into_iter().collect());
    }
    (groups, transactions)
}
