"""Uses the Python client of openapi-generator, with its default media types."""

import json
import sys

import openapi_client as api

server, topic = sys.argv[1:]
client = api.ApiClient(api.Configuration(host=server))
v2, queues, queue = api.V2Api(client), api.QueuesApi(client), f"{topic}-jobs"

v2.post_topics_topic(topic, api.JsonRecordsInput(records=[api.JsonRecordInput(value=it) for it in [{"id": 1}, "text", 3]]))

name = v2.post_consumers_group(
    topic, create_consumer_body_input=api.CreateConsumerBodyInput(format="json", auto_offset_reset="earliest")
).instance_id
v2.post_consumers_group_instances_instance_subscription(
    topic, name, subscription_body_input=api.SubscriptionBodyInput(topics=[topic])
)
poll = v2.get_consumers_group_instances_instance_records_with_http_info(topic, name, timeout=30_000, token="start")
v2.post_consumers_group_instances_instance_offsets(topic, name, token=poll.headers["consumer-token"])
committed = v2.get_consumers_group_instances_instance_offsets(topic, name).offsets[0].offset

jobs = queues.post_v1_queues_group_receive(queue, api.ReceiveBodyInput(topic=topic, max_records=3)).records
queues.post_v1_queues_group_acknowledge(queue, api.ReceiptsBodyInput(receipts=[it.receipt for it in jobs]))
acknowledged = queues.get_v1_queues_group(queue).totals.acknowledged

print(json.dumps([[it.value for it in poll.data], [it.value for it in jobs], committed, acknowledged]))
