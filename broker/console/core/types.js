/**
 * The fields of the HTTP API's messages that the console reads. `/docs` describes the routes.
 *
 * @typedef {number | bigint} Int A 64-bit integer.
 *
 * @typedef {{principal: string, super_user: boolean, mode: "off" | "report" | "enforce"}} Identity
 * @typedef {{cluster_id: string, node: string, version: string}} NodeInfo
 *
 * @typedef {{state: string, causes: string[], effects: string[], try: string[]}} Explanation
 * @typedef {{state: "healthy" | "degraded" | "critical", summary: string, problems: Explanation[],
 *   notes: Explanation[], is_partial: boolean,
 *   partitions: {all: number, leaderless: number, under_min_isr: number, under_replicated: number}}} Health
 *
 * @typedef {{broker_id: number, state: "active" | "fenced" | "controlled-shutdown", reason: string,
 *   client_address: string, kafka_address: string | null, rack: string | null, cordoned: boolean, drained: boolean,
 *   leaders: number, replicas: number, in_sync: number, last_contact_ms: number | null}} Broker
 * @typedef {{path: string, is_offline: boolean, total_bytes: Int | null, free_bytes: Int | null, used_bytes: Int,
 *   replicas: number}} LogDir
 * @typedef {{at: number, produced_records: number, produced_bytes: number, fetched_records: number,
 *   fetched_bytes: number}} Throughput
 * @typedef {{brokers: {broker_id: number, log_dirs: LogDir[]}[], throughput: Throughput[],
 *   unreachable_brokers: number[]}} BrokersSummary
 * @typedef {{controller_id: number, address: string, role: string, log_end: Int | null, lag: Int | null,
 *   last_contact_ms: number | null}} Voter
 * @typedef {{observed_by: number, leader_id: number | null, leader_epoch: Int, high_watermark: number, log_start: number,
 *   snapshot_index: Int | null, voters: Voter[]}} Quorum
 * @typedef {{type: string, data: Record<string, any>}} MetadataRecord
 * @typedef {{entries: {index: number, timestamp?: number, records: MetadataRecord[]}[], next: number,
 *   snapshot?: {index: number}}} MetadataLogPage
 *
 * @typedef {{name: string, topic_id: string, is_internal: boolean, partitions: number, replication_factor: number,
 *   cleanup_policy: string, leaderless: number, under_replicated: number, records: Int | null,
 *   end_offsets: Int | null, bytes: Int | null, is_tiered: boolean}} TopicSummary
 * @typedef {{measured_at: number, topics: TopicSummary[], omitted_topics: number,
 *   unreachable_brokers: number[]}} TopicsSummary
 * @typedef {{partition: number, leader: number | null, replicas: number[], isr: number[], adding_replicas: number[],
 *   removing_replicas: number[], start_offset: Int | null, end_offset: Int | null, bytes: Int | null}} Partition
 * @typedef {{measured_at: number, name: string, topic_id: string, is_internal: boolean, min_insync_replicas: number,
 *   is_tiered: boolean, partitions: Partition[]}} Topic
 * @typedef {{name: string, value: string | null, source: string, is_read_only: boolean, is_sensitive: boolean,
 *   synonyms: {name: string, value: string | null, source: string}[]}} Setting
 *
 * @typedef {"AVRO" | "PROTOBUF" | "JSON"} SchemaType
 * @typedef {{name: string, subject: string, version: number}} SchemaReference
 * @typedef {{subject: string, version: number, id: number, guid: string, schemaType: SchemaType, schema: string,
 *   references?: SchemaReference[], metadata?: object, ruleSet?: object}} SubjectVersion
 *
 * @typedef {{schema_id: number, schema_type: SchemaType, size: number, base64: string}} DecodedField The bytes are JSON.
 * @typedef {{size: number, base64: string, decoded?: DecodedField}} Field A key, a value or a header's value, which may be truncated.
 * @typedef {{partition: number, offset: Int, timestamp: Int, key: Field | null, value: Field | null,
 *   headers: {name: string, value: Field | null}[], omitted_headers?: number}} TopicRecord
 * @typedef {{partition: number, start: Int, end: Int}} OffsetRange
 * @typedef {{partition: number, start?: Int, end?: Int}} RequestedRange
 * @typedef {{type: string, text?: string, name?: string, path?: string, equals?: string}} Filter
 * @typedef {{records: TopicRecord[], ranges: OffsetRange[], scanned: OffsetRange[], remaining: RequestedRange[],
 *   scanned_records: number, scanned_bytes: number, stopped_by: "end" | "limit" | "budget" | "error",
 *   errors: {partition: number, message: string}[]}} SearchResponse
 *
 * @typedef {{id: string, state: string, type: string, members: number, topics: string[],
 *   total_lag: Int | null, is_incomplete?: boolean}} GroupSummary
 * @typedef {{measured_at: number, groups: GroupSummary[], unreachable_brokers: number[]}} GroupsSummary
 * @typedef {{state: string, type: string, partition_assignor: string, members_count: number}} Group
 * @typedef {{consumer_id: string, instance_id: string | null, client_id: string, host: string, protocol: string,
 *   partitions: Record<string, number[]>}} Member
 * @typedef {{topic_name: string, partition_id: number, current_offset: Int | null, log_end_offset: Int | null,
 *   lag: Int | null, lag_seconds: number | null, client_id: string}} PartitionLag
 * @typedef {{measured_at: number, total_lag: Int, is_incomplete?: boolean, max_lag_seconds: number, lags: PartitionLag[]}} GroupLag
 *
 * @typedef {{backlog: Int | null, in_flight: Int, delayed: Int, dead_letters_pending: Int,
 *   oldest_age_seconds: number | null, acknowledged: Int, redelivered: Int, dead_lettered: Int, discarded: Int,
 *   expired: Int}} QueueCounts
 * @typedef {{topic: string, awaiting_redrive: Int | null, error: string | null}} DeadLetterStatus
 * @typedef {{group: string, topics: string[], totals: QueueCounts, dead_letters: DeadLetterStatus | null,
 *   problems: string[]}} QueueSummary
 * @typedef {{topic: string, partition: number, start_offset: Int, counts: QueueCounts, problems: string[]}} QueuePartition
 * @typedef {{member_id: string, client_id: string, host: string, topics: string[]}} QueueMember
 * @typedef {{group: string, members: QueueMember[], totals: QueueCounts, dead_letters: DeadLetterStatus | null,
 *   partitions: QueuePartition[]}} Queue
 * @typedef {{name: string, value: string, default_value: string, is_default: boolean, description: string}} QueueSetting
 * @typedef {{requeued: number, appended: number, skipped: number, remaining: number, kept: number,
 *   kept_cause?: string}} RedriveOutcome
 *
 * @typedef {{topic_name: string, partition_id: number, adding_replicas: number[], removing_replicas: number[],
 *   bytes_left?: Int | null, bytes_total?: Int | null, seconds_left?: number | null}} Reassignment
 * @typedef {{topic_name: string, partition_id: number, from?: number[], replicas: number[]}} PlannedMove
 * @typedef {{broker_id: number, replicas: number, replicas_after: number, preferred: number, preferred_after: number,
 *   bytes: Int, bytes_after: Int}} BrokerLoad
 * @typedef {{plan: {data: PlannedMove[]}, has_more: boolean, brokers: BrokerLoad[], stuck: string[],
 *   out_of_service: number[]}} Rebalance
 *
 * @typedef {{state: string, lag_records: Int | null, lag_ms: number | null}} MirrorProgress
 * @typedef {MirrorProgress & {partition: number, leader: number | null, mirrored_end: Int | null,
 *   source_end: Int | null, purged_records: Int, problem: string | null}} MirroredPartition
 * @typedef {MirrorProgress & {name: string, partition_count: number, diverged_records: Int,
 *   diverged_topic: string | null, purged_records: Int, partitions: MirroredPartition[]}} MirroredTopic
 * @typedef {{group: string, is_queue: boolean, topic: string, partition: number, local_offset: Int,
 *   source_offset: Int | null, has_members: boolean}} OffsetConflict
 * @typedef {{verdict: "ready" | "lossy" | "blocked", causes: string[], missing_records: Int | null,
 *   complete_until: Int | null, consistent_at: Int | null}} FailoverReadiness
 * @typedef {MirrorProgress & {name: string, source: string,
 *   options: {throttle_bytes_per_second: Int | null, standby?: boolean}, synced_at: Int | null, errors: string[],
 *   omissions: string[], conflicts: OffsetConflict[], failover: FailoverReadiness | null, topics: MirroredTopic[],
 *   skipped_topics: {name: string, reason: string}[]}} Mirror
 *
 * @typedef {{partition: number, end_offset: Int, bytes: Int, complete_at: Int | null,
 *   uploaded_end_offset?: Int | null, error: string | null}} BackupPartition
 * @typedef {{name: string, topic_id: string, state: string, records: string, partitions: BackupPartition[]}} BackupTopic
 * @typedef {{url: string, is_own: boolean, contents: {cluster: string, metadata_at: Int, offsets_at: Int | null,
 *   checkpoint?: {inconsistency: string | null} | null},
 *   topics: BackupTopic[]}} Backup
 * @typedef {{broker_id: number, problems: {kind: string, severity: "note" | "degraded" | "critical", summary: string,
 *   cause: string, remedy: string}[]}} BrokerProblems
 *
 * @typedef {{name: string, credentials: {mechanism: string, iterations: number}[]}} User
 * @typedef {{principal: string, permission: string, operation: string, resource_type: string, resource_name: string,
 *   pattern_type: string, host: string}} Acl
 * @typedef {{entity_type: string, entity_name: string | null}} QuotaEntityPart
 * @typedef {{entity: QuotaEntityPart[], values: Record<string, Int>}} Quota
 */

/**
 * @template T
 * @typedef {import("./poll.js").Resource<T>} Resource
 */

export {};
