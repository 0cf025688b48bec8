//! The administrative routes of the v3 REST API (Confluent's REST API v3).

mod acls;
mod clusters;
mod configs;
pub(crate) mod consumer_groups;
mod links;
mod partitions;
mod reassignments;
mod response;
mod topics;

use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_transport::routing::{FurtherMethods as _, get, post};

/// Returns the routes that any broker serves, without the prefix `/v3`.
pub fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route("/clusters", get(clusters::clusters))
        .route("/clusters/{cluster}", get(clusters::cluster))
        .route(
            "/clusters/{cluster}/acls",
            get(acls::acls)
                .or_post(acls::create_acl)
                .or_delete(acls::delete_acls),
        )
        .route("/clusters/{cluster}/acls:batch", post(acls::create_acls))
        .route(
            "/clusters/{cluster}/consumer-groups",
            get(consumer_groups::groups),
        )
        .merge(broker_routes("/clusters/{cluster}"))
        .route(
            "/clusters/{cluster}/topics",
            get(topics::topics).or_post(topics::create),
        )
        .route(
            "/clusters/{cluster}/topics/{topic}",
            get(topics::topic)
                .or_patch(topics::add_partitions)
                .or_delete(topics::delete),
        )
        .route(
            "/clusters/{cluster}/topics/-/partitions/-/reassignment",
            get(reassignments::reassignments).or_post(reassignments::begin_reassignments),
        )
        .route(
            "/clusters/{cluster}/topics/-/configs",
            get(configs::all_topic_configs),
        )
        .route(
            "/clusters/{cluster}/topics/-/configs:alter",
            post(configs::alter_topics),
        )
        .merge(topic_routes("/clusters/{cluster}/topics/{topic}"))
}

/// Returns the v3 routes under a single consumer group.
pub fn coordinated_routes() -> DocumentedRoutes {
    let subpath = |path: &str| format!("/clusters/{{cluster}}/consumer-groups/{{group}}{path}");
    DocumentedRoutes::new()
        .route(
            &subpath(""),
            get(consumer_groups::group).or_delete(consumer_groups::delete),
        )
        .route(&subpath("/consumers"), get(consumer_groups::members))
        .route(
            &subpath("/consumers/{consumer}"),
            get(consumer_groups::member).or_delete(consumer_groups::remove_member),
        )
        .route(
            &subpath("/consumers/{consumer}/assignments"),
            get(consumer_groups::assignments),
        )
        .route(
            &subpath("/consumers/{consumer}/assignments/{topic}/partitions/{partition}"),
            get(consumer_groups::assignment),
        )
        .route(&subpath("/lag-summary"), get(consumer_groups::lag_summary))
        .route(&subpath("/lags"), get(consumer_groups::lags))
        .route(
            &subpath("/lags/{topic}/partitions/{partition}"),
            get(consumer_groups::lag),
        )
        .route(
            &subpath("/offsets"),
            get(consumer_groups::offsets)
                .or_put(consumer_groups::set_offsets)
                .or_delete(consumer_groups::delete_offsets),
        )
}

/// Returns the v3 routes for brokers and their subresources.
fn broker_routes(cluster: &str) -> DocumentedRoutes {
    let subpath = |path: &str| format!("{cluster}{path}");
    DocumentedRoutes::new()
        .route(&subpath("/brokers"), get(clusters::brokers))
        .route(&subpath("/brokers/{broker}"), get(clusters::broker))
        .route(
            &subpath("/brokers/{broker}/configs"),
            get(configs::broker_configs),
        )
        .route(
            &subpath("/brokers/{broker}/configs/{name}"),
            get(configs::broker_config)
                .or_put(configs::set_broker_config)
                .or_delete(configs::reset_broker_config),
        )
        .route(
            &subpath("/brokers/{broker}/configs:alter"),
            post(configs::batch_alter_broker_configs),
        )
        .route(
            &subpath("/brokers/-/configs"),
            get(configs::all_broker_configs),
        )
        .route(
            &subpath("/brokers/{broker}/partition-replicas"),
            get(partitions::broker_replicas),
        )
        .route(&subpath("/broker-configs"), get(configs::cluster_configs))
        .route(
            &subpath("/broker-configs/{name}"),
            get(configs::cluster_config)
                .or_put(configs::set_cluster_config)
                .or_delete(configs::reset_cluster_config),
        )
        .route(
            &subpath("/broker-configs:alter"),
            post(configs::batch_alter_cluster_configs),
        )
}

/// Returns the v3 routes under a single topic.
fn topic_routes(topic: &str) -> DocumentedRoutes {
    let subpath = |path: &str| format!("{topic}{path}");
    DocumentedRoutes::new()
        .route(&subpath("/partitions"), get(partitions::partitions))
        .route(
            &subpath("/partitions/{partition}"),
            get(partitions::partition).or_post(partitions::truncate),
        )
        .route(
            &subpath("/partitions/{partition}/replicas"),
            get(partitions::replicas),
        )
        .route(
            &subpath("/partitions/{partition}/replicas/{broker}"),
            get(partitions::replica),
        )
        .route(
            &subpath("/partitions/{partition}/offset"),
            get(partitions::partition_offset),
        )
        .route(
            &subpath("/partitions/-/reassignment"),
            get(reassignments::topic_reassignments),
        )
        .route(
            &subpath("/partitions/{partition}/reassignment"),
            get(reassignments::reassignment)
                .or_post(reassignments::begin_reassignment)
                .or_delete(reassignments::cancel_reassignment),
        )
        .route(
            &subpath("/partitions/{partition}/election"),
            post(partitions::elect),
        )
        .route(&subpath("/configs"), get(configs::configs))
        .route(
            &subpath("/configs/{name}"),
            get(configs::config)
                .or_put(configs::set_topic_config)
                .or_delete(configs::reset_topic_config),
        )
        .route(
            &subpath("/configs:alter"),
            post(configs::batch_alter_topic_configs),
        )
}
