//! Describes the v3 routes for topic, broker and cluster-wide settings.

use axum::http::Method;
use serde_json::json;
use trimaran_api::rest::{
    AlterConfigsBody, AlterTopicsConfigsBody, BrokerConfigData, ResourceList, SetConfigBody,
    TopicConfigData, TopicConfigFailures,
};

use super::{Operation, V3};

pub(super) fn operations() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary);
    vec![
        get("topics/{topic}/configs", "The settings of a topic")
            .response::<ResourceList<TopicConfigData>>(200),
        get("topics/{topic}/configs/{name}", "A setting of a topic")
            .response::<TopicConfigData>(200),
        operation(
            Method::PUT,
            "topics/{topic}/configs/{name}",
            "Set a setting of a topic",
        )
        .body::<SetConfigBody>(json!({ "value": "86400000" }))
        .empty_response(204),
        operation(
            Method::DELETE,
            "topics/{topic}/configs/{name}",
            "Reset a setting of a topic to its default",
        )
        .empty_response(204)
        .errors(&[400]),
        operation(
            Method::POST,
            "topics/{topic}/configs:alter",
            "Change several settings of a topic atomically",
        )
        .body::<AlterConfigsBody>(json!({ "data": [
            { "name": "retention.ms", "value": "86400000" },
            { "name": "cleanup.policy", "operation": "DELETE" },
        ] }))
        .empty_response(204),
        get("topics/-/configs", "The settings of every topic")
            .response::<ResourceList<TopicConfigData>>(200),
        operation(
            Method::POST,
            "topics/-/configs:alter",
            "Change settings of several topics, atomically per topic",
        )
        .text(
            "A 207 response lists the topics that were left unchanged; all other topics were \
             changed.",
        )
        .body::<AlterTopicsConfigsBody>(json!({ "data": [
            { "topic_name": "t", "configs": [{ "name": "retention.ms", "value": "86400000" }] },
        ] }))
        .empty_response(204)
        .response::<TopicConfigFailures>(207),
    ]
    .into_iter()
    .chain(broker_operations())
    .collect()
}

/// Returns the operations for dynamic broker settings, both per broker and cluster-wide.
fn broker_operations() -> Vec<Operation> {
    let operation = |method, subpath: &str, summary| {
        let path = format!("/v3/clusters/{{cluster}}/{subpath}");
        Operation::new(&V3, method, path, summary)
    };
    let get = |subpath: &str, summary| operation(Method::GET, subpath, summary);
    let set = |subpath: &str, summary| {
        let set = operation(Method::PUT, subpath, summary);
        set.body::<SetConfigBody>(json!({ "value": "86400000" }))
            .empty_response(204)
    };
    let unset = |subpath: &str, summary| {
        let unset = operation(Method::DELETE, subpath, summary);
        unset.empty_response(204).errors(&[400])
    };
    let alter = |subpath: &str, summary| {
        let changes = json!({ "data": [{ "name": "log.retention.ms", "value": "86400000" }] });
        let alter = operation(Method::POST, subpath, summary);
        alter.body::<AlterConfigsBody>(changes).empty_response(204)
    };
    let (broker_configs, broker_config) = (
        "brokers/{broker}/configs",
        "brokers/{broker}/configs/{name}",
    );
    let (cluster_configs, cluster_config) = ("broker-configs", "broker-configs/{name}");
    vec![
        get(broker_configs, "The settings of a broker")
            .response::<ResourceList<BrokerConfigData>>(200),
        get("brokers/-/configs", "The settings of every broker")
            .response::<ResourceList<BrokerConfigData>>(200),
        get(broker_config, "A setting of a broker").response::<BrokerConfigData>(200),
        set(broker_config, "Set a setting of a broker"),
        unset(
            broker_config,
            "Reset a setting of a broker to the cluster-wide value",
        ),
        alter(
            "brokers/{broker}/configs:alter",
            "Change several settings of a broker atomically",
        ),
        get(cluster_configs, "The cluster-wide broker settings")
            .response::<ResourceList<BrokerConfigData>>(200),
        get(cluster_config, "A cluster-wide broker setting").response::<BrokerConfigData>(200),
        set(cluster_config, "Set a cluster-wide broker setting"),
        unset(
            cluster_config,
            "Reset a cluster-wide broker setting to its default",
        ),
        alter(
            "broker-configs:alter",
            "Change several cluster-wide broker settings atomically",
        ),
    ]
}
