# Prometheus alert rules for Trimaran. docs/operate/monitoring.md shows how to scrape the nodes.
#
# A rolling restart fires no alert if each node is back within 2 minutes, and in sync within another 5.
#
# Each runbook_url names the alert's row in docs/operate/monitoring.md. To make it an absolute link, set Prometheus'
# external label trimaran_docs to the URL at which you publish the docs directory.
groups:
  - name: trimaran-nodes
    rules:
      # `up` exists for every target. Trimaran's are recognised by their job name, or by their earlier metrics.
      - alert: TrimaranNodeDown
        expr: |
          up{job=~".*trimaran.*"} == 0
          or (up == 0 and on (job, instance) last_over_time(trimaran_uptime_seconds[1d]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-node-down'

      - alert: TrimaranNodeRestarting
        expr: resets(trimaran_uptime_seconds[30m]) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-node-restarting'

      # In a large cluster, some broker is fenced throughout a rolling restart. Each start therefore resets the wait.
      - alert: TrimaranBrokerFenced
        expr: |
          max by (cluster) (trimaran_controller_brokers_fenced and trimaran_controller_quorum_available == 1) > 0
          unless on (cluster) trimaran_uptime_seconds < 120
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Fenced brokers: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-broker-fenced'

      - alert: TrimaranCertificateExpiring
        expr: |
          min by (cluster, instance, certificate) (trimaran_tls_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has less than 14 days left."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-certificate-expiring'

  - name: trimaran-controllers
    rules:
      # The first line lists the clusters, so that the alert also fires when no controller responds.
      - alert: TrimaranNoQuorum
        expr: |
          group by (cluster) (up and on (job, instance) last_over_time(trimaran_uptime_seconds[1d]))
          unless on (cluster) trimaran_controller_quorum_available == 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "No controller reports a quorum with a leader."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-no-quorum'

      - alert: TrimaranControllerMissing
        expr: |
          max by (cluster) (trimaran_controller_voters and trimaran_controller_quorum_available == 1)
          - sum by (cluster) (trimaran_controller_quorum_available) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Controllers that are missing from the quorum: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-controller-missing'

  # A controller without a quorum has stale metadata, so these rules ignore it.
  - name: trimaran-partitions
    rules:
      - alert: TrimaranPartitionsOffline
        expr: |
          max by (cluster) (trimaran_controller_partitions_leaderless and trimaran_controller_quorum_available == 1) > 0
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "Partitions without a leader: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-partitions-offline'

      - alert: TrimaranPartitionsUnderMinIsr
        expr: |
          max by (cluster) (trimaran_controller_partitions_under_min_isr and trimaran_controller_quorum_available == 1) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Partitions that reject acks=all writes for lack of in-sync replicas: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-partitions-under-min-isr'

      # Each start resets the wait, as in TrimaranBrokerFenced.
      - alert: TrimaranPartitionsUnderReplicated
        expr: |
          max by (cluster) (trimaran_controller_partitions_under_replicated and trimaran_controller_quorum_available == 1) > 0
          unless on (cluster) trimaran_uptime_seconds < 120
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Partitions with a replica outside the ISR: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-partitions-under-replicated'

      - alert: TrimaranUncleanElection
        expr: sum by (cluster) (increase(trimaran_controller_unclean_elections_total[15m])) > 0
        labels:
          severity: critical
        annotations:
          summary: "An unclean leader election may have lost acknowledged records."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-unclean-election'

  - name: trimaran-storage
    rules:
      - alert: TrimaranLogDirectoryFailed
        expr: trimaran_broker_log_dir_failed == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} has failed."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-log-directory-failed'

      - alert: TrimaranDiskSpaceLow
        expr: trimaran_broker_log_dir_free_bytes / trimaran_broker_log_dir_capacity_bytes < 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} has {{ $value | humanizePercentage }} free space."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-disk-space-low'

      - alert: TrimaranDiskFull
        expr: trimaran_broker_log_dir_replicas_out_of_space > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} is full, and rejects writes."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-disk-full'

      # A corrupt replica is usually copied again within seconds, so the rule also looks at the last hour's repairs.
      - alert: TrimaranReplicaCorrupt
        expr: |
          trimaran_broker_replicas_damaged > 0
          or increase(trimaran_broker_log_scrub_damaged[1h]) > 0
          or increase(trimaran_broker_replicas_rebuilt[1h]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has found a corrupt replica."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-replica-corrupt'

  - name: trimaran-clients
    rules:
      - alert: TrimaranConsumerLag
        # Every group has the first metric. Brokers of earlier releases export only the second.
        expr: max by (cluster, consumergroup, topic) (kafka_consumergroup_max_lag_seconds or kafka_consumergroup_lag_seconds) > 600
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The group {{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-consumer-lag'

      - alert: TrimaranQueueBehind
        expr: max by (cluster, group, topic) (trimaran_broker_queue_oldest_record_age_seconds) > 900
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The oldest record of {{ $labels.topic }} in the queue {{ $labels.group }} is {{ $value | humanizeDuration }} old."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-queue-behind'

      - alert: TrimaranQueueDiscarding
        expr: sum by (cluster, group) (increase(trimaran_broker_queue_discarded_records_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "The queue {{ $labels.group }} has discarded records."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-queue-discarding'

      - alert: TrimaranQueueExpiring
        expr: sum by (cluster, group) (increase(trimaran_broker_queue_expired_records_total[15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "Unfinished records of the queue {{ $labels.group }} were deleted."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-queue-expiring'

      - alert: TrimaranQueueStalled
        expr: max by (cluster, group) (trimaran_broker_queue_stalled_partitions) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Partitions in which the queue {{ $labels.group }} delivers no new records: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-queue-stalled'

      # A queue that rejects many records always has some pending, so they count only while none is stored.
      - alert: TrimaranQueueDeadLettersBlocked
        expr: |
          sum by (cluster, group) (
            trimaran_broker_queue_dead_letters_pending > 0
            unless rate(trimaran_broker_queue_dead_lettered_records_total[5m]) > 0
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Dead letters that the queue {{ $labels.group }} cannot store: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-queue-dead-letters-blocked'

      # A busy coordinator is always ending some transaction, so that counts only while none commits.
      - alert: TrimaranCoordinatorStuck
        expr: |
          max without (topic) (trimaran_broker_coordinators_loading) > 0
          or (trimaran_broker_transactions_ending > 0 and rate(trimaran_broker_transactions_committed_total[5m]) == 0)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A group or transaction coordinator on {{ $labels.instance }} makes no progress."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-coordinator-stuck'

      - alert: TrimaranTransactionsTimingOut
        expr: sum by (cluster) (increase(trimaran_broker_transactions_timed_out_total[10m])) > 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Transactions keep timing out, which delays read_committed consumers."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-transactions-timing-out'

  - name: trimaran-mirrors
    rules:
      - alert: TrimaranMirrorStopped
        expr: sum by (cluster, mirror, topic) (trimaran_broker_mirror_partitions{state="stopped"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Partitions of {{ $labels.topic }} that the mirror {{ $labels.mirror }} has stopped copying: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-mirror-stopped'

      # A broker omits a lag that it does not know, for example while the source is unreachable.
      - alert: TrimaranMirrorLagUnknown
        expr: |
          group by (cluster, mirror) (
            trimaran_broker_mirror_partitions{state=~"mirroring|retrying|reversing"} > 0
            unless ignoring (state) trimaran_broker_mirror_lag_records
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The lag of the mirror {{ $labels.mirror }} is unknown."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-mirror-lag-unknown'

      - alert: TrimaranMirrorBehind
        expr: max by (cluster, mirror, topic) (trimaran_broker_mirror_lag_seconds) > 300
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-mirror-behind'

      - alert: TrimaranMirrorForgottenProducers
        expr: max by (cluster, mirror, topic) (trimaran_broker_mirror_uncopied_records) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Records of {{ $labels.topic }} that are only in the source of the mirror {{ $labels.mirror }}: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-mirror-forgotten-producers'

      - alert: TrimaranMirrorSyncFailing
        expr: max by (cluster, mirror) (trimaran_broker_mirror_sync_errors) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The mirror {{ $labels.mirror }} cannot copy all topics, settings or group offsets."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-mirror-sync-failing'

      # Each broker reports only its own part of the mirror.
      - alert: TrimaranStandbyNotReady
        expr: min by (cluster, mirror) (trimaran_broker_mirror_failover_ready{standby="true"}) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A failover of the standby {{ $labels.mirror }} is blocked, or would lose more than the last minute."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-standby-not-ready'

  - name: trimaran-tiered-storage
    rules:
      - alert: TrimaranBucketUnusable
        expr: trimaran_broker_remote_store_usable == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot use its bucket."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-bucket-unusable'

      - alert: TrimaranBucketObjectsDamaged
        expr: sum by (cluster, topic) (trimaran_broker_remote_damaged_objects) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Missing or corrupt objects of {{ $labels.topic }} in the bucket: {{ $value }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-bucket-objects-damaged'

      # A record normally waits for up to one upload interval.
      - alert: TrimaranUploadsBehind
        expr: |
          max by (cluster, topic) (
            trimaran_broker_remote_upload_lag_seconds
            > ignoring (topic) group_left () (trimaran_broker_remote_upload_interval_seconds + 60)
          )
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "Records of {{ $labels.topic }} have awaited their upload for {{ $value | humanizeDuration }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-uploads-behind'

      # Raise the threshold if remote.log.backup.interval.ms is above 15 minutes.
      - alert: TrimaranBackupStale
        expr: max by (cluster) (trimaran_broker_remote_backup_age_seconds) > 900
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Metadata and offsets were last backed up {{ $value | humanizeDuration }} ago."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-backup-stale'

      # Raise the threshold if remote.log.upload.interval.ms is above 10 minutes.
      - alert: TrimaranBackupUnrestorable
        expr: max by (cluster) (trimaran_broker_remote_restorable_age_seconds) > 1200
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A consistent restore would lose the changes of the last {{ $value | humanizeDuration }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-backup-unrestorable'

  - name: trimaran-load
    rules:
      - alert: TrimaranProduceErrors
        expr: |
          sum by (cluster, error) (
            rate(trimaran_broker_request_errors_total{request=~"Produce|/topics/.topic.(/partitions/.partition.)?"}[5m])
          ) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Produce requests keep failing with {{ $labels.error }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-produce-errors'

      - alert: TrimaranProduceSlow
        expr: |
          rate(trimaran_broker_produce_stage_seconds_sum[5m]) / rate(trimaran_broker_produce_stage_seconds_count[5m]) > 0.25
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Appends on {{ $labels.instance }} are slow in the stage {{ $labels.stage }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-produce-slow'

      - alert: TrimaranIsrUnstable
        expr: |
          sum by (cluster) (increase(trimaran_broker_isr_shrinks_total[10m])) > 0
          unless on (cluster) trimaran_uptime_seconds < 120
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "Replicas keep leaving their ISRs."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-isr-unstable'

      - alert: TrimaranThreadsSaturated
        expr: |
          avg without (thread) (rate(trimaran_broker_network_thread_busy_seconds_total[5m])) > 0.8
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The network threads of {{ $labels.instance }} are saturated."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-threads-saturated'

      - alert: TrimaranMemoryBudgetExhausted
        expr: |
          trimaran_broker_memory_used_bytes / trimaran_broker_memory_limit_bytes > 0.9
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is short of memory for {{ $labels.budget }}."
          runbook_url: '{{ or $externalLabels.trimaran_docs "docs" }}/operate/monitoring.md#alert-memory-budget-exhausted'
