//! The client listener's routes. Nothing that only nodes may do is among them.

use std::sync::Arc;

use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{delete, get, post};
use trimaran_api::paths;

use super::both_listeners::{self, completed};
use super::client_routes::{ClientRoutes, TOPIC};
use super::compat::with_default;
use super::content_type::{by_v2_rules, demand_known_accept};
use super::coordinated::{self, GroupRoutes};
use super::openapi::{self, Routes};
use super::trailing_slash::tolerated;
use super::{App, cluster_changes, health, rebalance, route_errors, v2, v3, views};

/// Every route of the client listener. Each is described in `openapi/describe`.
pub fn client_router(app: Arc<App>) -> ClientRoutes {
    let at_coordinator = |routes: Routes, prefix| {
        let state = GroupRoutes {
            app: Arc::clone(&app),
            prefix,
        };
        let layer = from_fn_with_state(state, coordinated::at_coordinator);
        routes.adapt(|router| router.route_layer(layer))
    };
    let all = routes(&at_coordinator).into_router();
    let all = tolerated(completed(all, Arc::clone(&app)));
    let all = with_default(all, app.rest_compat);
    ClientRoutes { all, app }
}

/// Their paths.
pub(super) fn paths_of_routes() -> Vec<String> {
    let routes = routes(&|routes, _| routes);
    routes.merge(both_listeners::routes()).into_paths()
}

/// The routes about one group, as the brokers reach them at its coordinator.
pub(super) fn coordinated_routes() -> Routes {
    with_v2_conventions(coordinated_v2_routes()).nest("/v3", coordinated_v3_routes())
}

/// All routes; `at_coordinator` has those about one group done where it is coordinated, and is told
/// what the router takes off their paths.
fn routes(at_coordinator: &dyn Fn(Routes, &'static str) -> Routes) -> Routes {
    let v3 = || {
        let routes = v3_routes().merge(at_coordinator(coordinated_v3_routes(), "/v3"));
        routes.adapt(|router| router.layer(from_fn(demand_known_accept)))
    };
    let v2 = v2_routes().merge(at_coordinator(coordinated_v2_routes(), ""));
    Routes::new()
        .merge(with_v2_conventions(v2))
        .nest("/v3", v3())
        .nest("/kafka/v3", v3())
        .merge(view_routes())
        .route("/", get(health::root))
        .route("/openapi.json", get(openapi::description))
        .route("/docs", get(openapi::page))
        .adapt(|router| router.fallback(route_errors::unknown_path))
}

fn with_v2_conventions(routes: Routes) -> Routes {
    routes.adapt(|router| {
        by_v2_rules(router.method_not_allowed_fallback(route_errors::unknown_method))
    })
}

/// Consumers.
fn coordinated_v2_routes() -> Routes {
    use v2::consumers;
    let below = |path: &str| format!("/consumers/{{group}}/instances/{{instance}}{path}");
    Routes::new()
        .route("/consumers/{group}", post(consumers::create))
        .route(&below(""), delete(consumers::delete))
        .route(
            &below("/subscription"),
            get(consumers::subscription)
                .post(consumers::subscribe)
                .delete(consumers::unsubscribe),
        )
        .route(
            &below("/assignments"),
            get(consumers::assignments).post(consumers::assign),
        )
        .route(&below("/records"), get(consumers::records))
        .route(&below("/topics/{topic}"), get(consumers::records_of_topic))
        .route(
            &below("/offsets"),
            get(consumers::committed).post(consumers::commit),
        )
        .route(&below("/positions"), post(consumers::seek))
        .route(
            &below("/positions/beginning"),
            post(consumers::seek_to_beginning),
        )
        .route(&below("/positions/end"), post(consumers::seek_to_end))
}

fn v2_routes() -> Routes {
    Routes::new()
        .route("/brokers", get(v2::brokers))
        .route("/topics", get(v2::topics))
        .route(TOPIC, get(v2::topic).post(v2::produce_to_topic))
        .route("/topics/{topic}/partitions", get(v2::partitions))
        .route(
            "/topics/{topic}/partitions/{partition}",
            get(v2::partition).post(v2::produce_to_partition),
        )
        .route(
            "/topics/{topic}/partitions/{partition}/offsets",
            get(v2::offsets),
        )
        .route(
            "/topics/{topic}/partitions/{partition}/records",
            get(v2::records),
        )
        .route(
            "/topics/{topic}/partitions/{partition}/messages",
            get(v2::messages),
        )
}

fn v3_routes() -> Routes {
    Routes::new()
        .route("/clusters", get(v3::clusters))
        .route("/clusters/{cluster}", get(v3::cluster))
        .route("/clusters/{cluster}/acls", get(v3::acls))
        .route(
            "/clusters/{cluster}/consumer-groups",
            get(v3::consumer_groups::groups),
        )
        .merge(v3_broker_routes("/clusters/{cluster}"))
        .route(
            "/clusters/{cluster}/topics",
            get(v3::topics).post(v3::create),
        )
        .route(
            "/clusters/{cluster}/topics/{topic}",
            get(v3::topic).patch(v3::add_partitions).delete(v3::delete),
        )
        .route(
            "/clusters/{cluster}/topics/-/partitions/-/reassignment",
            get(v3::reassignments).post(v3::begin_reassignments),
        )
        .route(
            "/clusters/{cluster}/topics/-/configs",
            get(v3::all_topic_configs),
        )
        .route(
            "/clusters/{cluster}/topics/-/configs:alter",
            post(v3::alter_topics),
        )
        .merge(v3_topic_routes("/clusters/{cluster}/topics/{topic}"))
}

/// What lies below one consumer group.
fn coordinated_v3_routes() -> Routes {
    use v3::consumer_groups as groups;
    let below = |path: &str| format!("/clusters/{{cluster}}/consumer-groups/{{group}}{path}");
    Routes::new()
        .route(&below(""), get(groups::group).delete(groups::delete))
        .route(&below("/consumers"), get(groups::members))
        .route(&below("/consumers/{consumer}"), get(groups::member))
        .route(
            &below("/consumers/{consumer}/assignments"),
            get(groups::assignments),
        )
        .route(
            &below("/consumers/{consumer}/assignments/{topic}/partitions/{partition}"),
            get(groups::assignment),
        )
        .route(&below("/lag-summary"), get(groups::lag_summary))
        .route(&below("/lags"), get(groups::lags))
        .route(
            &below("/lags/{topic}/partitions/{partition}"),
            get(groups::lag),
        )
        .route(
            &below("/offsets"),
            get(groups::offsets)
                .put(groups::set_offsets)
                .delete(groups::delete_offsets),
        )
}

/// Brokers, and what lies below one.
fn v3_broker_routes(cluster: &str) -> Routes {
    let below = |path: &str| format!("{cluster}{path}");
    Routes::new()
        .route(&below("/brokers"), get(v3::brokers))
        .route(&below("/brokers/{broker}"), get(v3::broker))
        .route(&below("/brokers/{broker}/configs"), get(v3::broker_configs))
        .route(
            &below("/brokers/{broker}/configs/{name}"),
            get(v3::broker_config)
                .put(v3::set_of_broker)
                .delete(v3::reset_of_broker),
        )
        .route(
            &below("/brokers/{broker}/configs:alter"),
            post(v3::alter_of_broker),
        )
        .route(&below("/brokers/-/configs"), get(v3::all_broker_configs))
        .route(
            &below("/brokers/{broker}/partition-replicas"),
            get(v3::broker_replicas),
        )
        .route(&below("/broker-configs"), get(v3::cluster_configs))
        .route(
            &below("/broker-configs/{name}"),
            get(v3::cluster_config)
                .put(v3::set_of_cluster)
                .delete(v3::reset_of_cluster),
        )
        .route(&below("/broker-configs:alter"), post(v3::alter_of_cluster))
}

/// What lies below one topic.
fn v3_topic_routes(topic: &str) -> Routes {
    let below = |path: &str| format!("{topic}{path}");
    Routes::new()
        .route(&below("/partitions"), get(v3::partitions))
        .route(
            &below("/partitions/{partition}"),
            get(v3::partition).post(v3::truncate),
        )
        .route(
            &below("/partitions/{partition}/replicas"),
            get(v3::replicas),
        )
        .route(
            &below("/partitions/{partition}/replicas/{broker}"),
            get(v3::replica),
        )
        .route(
            &below("/partitions/{partition}/offset"),
            get(v3::partition_offset),
        )
        .route(
            &below("/partitions/-/reassignment"),
            get(v3::topic_reassignments),
        )
        .route(
            &below("/partitions/{partition}/reassignment"),
            get(v3::reassignment)
                .post(v3::begin_reassignment)
                .delete(v3::cancel_reassignment),
        )
        .route(&below("/partitions/{partition}/election"), post(v3::elect))
        .route(&below("/configs"), get(v3::configs))
        .route(
            &below("/configs/{name}"),
            get(v3::config).put(v3::set).delete(v3::reset),
        )
        .route(&below("/configs:alter"), post(v3::alter))
        .route(&below("/records"), post(v3::produce::open))
        .route(&below("/records:batch"), post(v3::produce::batch))
}

/// The controllers' views, and changes of the cluster itself.
fn view_routes() -> Routes {
    Routes::new()
        .route(paths::CLUSTER, get(views::cluster))
        .route(paths::QUORUM, get(views::quorum))
        .route(
            paths::QUORUM_TRANSFER,
            post(cluster_changes::transfer_leadership),
        )
        .route(paths::QUORUM_ADD, post(cluster_changes::add_controller))
        .route(
            paths::QUORUM_REMOVE,
            post(cluster_changes::remove_controller),
        )
        .route(paths::BROKERS, get(views::view))
        .route(paths::BROKER_PROBLEMS, get(super::problems::of_all_brokers))
        .route(paths::BROKER_REMOVE, post(cluster_changes::forget_broker))
        .route(
            paths::FEATURES,
            get(views::view).post(cluster_changes::update_features),
        )
        .route(paths::REBALANCE, get(rebalance::plan))
        .route(paths::TOPICS, get(views::view))
        .route(paths::TOPIC, get(views::topic))
        .route(paths::METADATA_LOG, get(views::log))
        .route(paths::METADATA_SNAPSHOT, get(views::view))
        .route(paths::METADATA_TREE, get(views::view))
        .route(paths::METADATA_GET, get(views::subtree))
}
