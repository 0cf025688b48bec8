"""Evaluates the alert rules with promtool, on synthetic series with one sample a minute."""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml

from support.monitoring import ALERTS, GUIDE, alert_rules
from support.programs import run

pytestmark = pytest.mark.short

MINUTES = 90
# Faults begin at this minute, and last until the end.
FAULT_START = 10
DAY = 86400
CONTROLLERS = ["controller-1", "controller-2", "controller-3"]
BROKERS = [f"broker-{number}" for number in range(1, 7)]

UPTIME = "trimaran_uptime_seconds"
EXPIRY = 'trimaran_tls_certificate_expiry_timestamp_seconds{listener="SSL",certificate="own"}'
QUORUM = "trimaran_controller_quorum_available"
FENCED = "trimaran_controller_brokers_fenced"
LEADERLESS = "trimaran_controller_partitions_leaderless"
UNDER_MIN_ISR = "trimaran_controller_partitions_under_min_isr"
UNDER_REPLICATED = "trimaran_controller_partitions_under_replicated"
UNCLEAN = "trimaran_controller_unclean_elections_total"
DIRECTORY_FAILED = 'trimaran_broker_log_dir_failed{dir="/data"}'
FREE = 'trimaran_broker_log_dir_free_bytes{dir="/data"}'
OUT_OF_SPACE = 'trimaran_broker_log_dir_replicas_out_of_space{dir="/data"}'
DAMAGED = "trimaran_broker_replicas_damaged"
SCRUBBED = "trimaran_broker_log_scrub_damaged"
REBUILT = "trimaran_broker_replicas_rebuilt"
LAG = 'kafka_consumergroup_max_lag_seconds{consumergroup="billing",topic="orders"}'
QUEUE_LABELS = '{group="workers",topic="jobs",partition="0"}'
QUEUE_AGE = f"trimaran_broker_queue_oldest_record_age_seconds{QUEUE_LABELS}"
DEAD_LETTERS_PENDING = f"trimaran_broker_queue_dead_letters_pending{QUEUE_LABELS}"
DEAD_LETTERED = f"trimaran_broker_queue_dead_lettered_records_total{QUEUE_LABELS}"
DISCARDED = f"trimaran_broker_queue_discarded_records_total{QUEUE_LABELS}"
EXPIRED = f"trimaran_broker_queue_expired_records_total{QUEUE_LABELS}"
STALLED = 'trimaran_broker_queue_stalled_partitions{group="workers"}'
MIRROR_LABELS = 'mirror="old",topic="orders"'
MIRRORING = f'trimaran_broker_mirror_partitions{{{MIRROR_LABELS},state="mirroring"}}'
MIRROR_STOPPED = f'trimaran_broker_mirror_partitions{{{MIRROR_LABELS},state="stopped"}}'
MIRROR_LAG = f"trimaran_broker_mirror_lag_records{{{MIRROR_LABELS}}}"
MIRROR_LAG_TIME = f"trimaran_broker_mirror_lag_seconds{{{MIRROR_LABELS}}}"
UNCOPIED = f"trimaran_broker_mirror_uncopied_records{{{MIRROR_LABELS}}}"
# No broker reports a lag for this topic.
MIRROR_RETRYING = 'trimaran_broker_mirror_partitions{mirror="old",topic="audit",state="retrying"}'
SYNC_ERRORS = 'trimaran_broker_mirror_sync_errors{mirror="old"}'
STANDBY_READY = 'trimaran_broker_mirror_failover_ready{mirror="recovery",standby="true"}'
MIGRATION_READY = 'trimaran_broker_mirror_failover_ready{mirror="old",standby="false"}'
STORE_USABLE = "trimaran_broker_remote_store_usable"
DAMAGED_OBJECTS = 'trimaran_broker_remote_damaged_objects{topic="orders"}'
UPLOAD_LAG = 'trimaran_broker_remote_upload_lag_seconds{topic="orders"}'
UPLOAD_INTERVAL = "trimaran_broker_remote_upload_interval_seconds"
BACKUP_AGE = "trimaran_broker_remote_backup_age_seconds"
RESTORABLE_AGE = "trimaran_broker_remote_restorable_age_seconds"
LOADING = 'trimaran_broker_coordinators_loading{topic="__consumer_offsets"}'
COMMITTED = "trimaran_broker_transactions_committed_total"
TIMED_OUT = "trimaran_broker_transactions_timed_out_total"
ERRORS = 'trimaran_broker_request_errors_total{protocol="kafka",request="Produce",error="MESSAGE_TOO_LARGE"}'
SYNC_TIME = 'trimaran_broker_produce_stage_seconds_sum{stage="local_sync"}'
SHRINKS = "trimaran_broker_isr_shrinks_total"
BUSY = 'trimaran_broker_network_thread_busy_seconds_total{thread="0"}'
MEMORY = 'trimaran_broker_memory_used_bytes{budget="requests"}'

# The value of each metric in a healthy cluster: the first sample, and the increase per minute.
NODE_METRICS = {"up": (1, 0), UPTIME: (DAY, 60), EXPIRY: (15 * DAY, 0)}
CONTROLLER_METRICS = {
    **NODE_METRICS,
    **dict.fromkeys([FENCED, LEADERLESS, UNDER_MIN_ISR, UNDER_REPLICATED, UNCLEAN], (0, 0)),
    QUORUM: (1, 0),
    "trimaran_controller_voters": (3, 0),
}
BROKER_METRICS = {
    **NODE_METRICS,
    **dict.fromkeys([DIRECTORY_FAILED, OUT_OF_SPACE, DAMAGED, SCRUBBED, REBUILT, LAG, LOADING, TIMED_OUT], (0, 0)),
    **dict.fromkeys([QUEUE_AGE, DEAD_LETTERS_PENDING, DEAD_LETTERED, DISCARDED, EXPIRED, STALLED], (0, 0)),
    **dict.fromkeys([MIRROR_STOPPED, MIRROR_RETRYING, MIRROR_LAG, MIRROR_LAG_TIME, UNCOPIED, SYNC_ERRORS], (0, 0)),
    MIRRORING: (2, 0),
    STANDBY_READY: (1, 0),
    # A mirror that is not a standby need not be ready.
    MIGRATION_READY: (0, 0),
    STORE_USABLE: (1, 0),
    DAMAGED_OBJECTS: (0, 0),
    UPLOAD_LAG: (330, 0),
    UPLOAD_INTERVAL: (300, 0),
    BACKUP_AGE: (60, 0),
    RESTORABLE_AGE: (270, 0),
    FREE: (16, 0),
    'trimaran_broker_log_dir_capacity_bytes{dir="/data"}': (100, 0),
    "trimaran_broker_transactions_ending": (2, 0),
    COMMITTED: (0, 100),
    **dict.fromkeys([ERRORS, SYNC_TIME, SHRINKS, BUSY, MEMORY], (0, 0)),
    'trimaran_broker_produce_stage_seconds_count{stage="local_sync"}': (0, 100),
    'trimaran_broker_memory_limit_bytes{budget="requests"}': (100, 0),
}


class Cluster:
    """The series of one cluster, initially healthy. `None` stands for a missing sample."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.samples: dict[tuple[str, str], list[int | None]] = {
            (node, metric): [first + step * minute for minute in range(MINUTES)]
            for node in CONTROLLERS + BROKERS
            for metric, (first, step) in (BROKER_METRICS if node in BROKERS else CONTROLLER_METRICS).items()
        }

    def set(
        self, nodes: list[str], metric: str, value: int, start: int = FAULT_START, end: int = MINUTES, step: int = 0
    ) -> None:
        """Changes a metric in the minutes from `start` to before `end`, except while its node is down."""
        for node in nodes:
            samples = self.samples[node, metric]
            for minute in range(start, end):
                if samples[minute] is not None:
                    samples[minute] = value + step * (minute - start)

    def stop(self, nodes: list[str], start: int = FAULT_START, end: int = MINUTES) -> None:
        """Stops nodes at the minute `start`, and starts them again at `end`."""
        for (node, metric), samples in self.samples.items():
            if node in nodes:
                samples[start:end] = [0 if metric == "up" else None] * (end - start)
        self.set(nodes, UPTIME, 10, start=end, step=60)

    def series(self) -> list[dict[str, str]]:
        """Returns promtool's input series."""
        result = []
        for (node, metric), samples in self.samples.items():
            name, _, labels = metric.rstrip("}").partition("{")
            selector = f'{name}{{job="nodes",cluster="{self.name}",instance="{self.name}-{node}",{labels}}}'
            result.append({"series": selector, "values": " ".join("stale" if it is None else str(it) for it in samples)})
        return result


def evaluate(directory: Path, series: list[dict[str, str]], **checks: Any) -> None:
    test = {"interval": "1m", "input_series": series, **checks}
    file = directory / "test.yml"
    file.write_text(yaml.safe_dump({"rule_files": [str(ALERTS)], "evaluation_interval": "1m", "tests": [test]}))
    run("promtool", "test", "rules", file)


def fired_by(minute: int, *alerts: str) -> dict[str, Any]:
    """Returns a check that exactly `alerts` have fired at some time up to `minute`."""
    return {
        "expr": f'group by (alertname) (max_over_time(ALERTS{{alertstate="firing"}}[{MINUTES}m]))',
        "eval_time": f"{minute}m",
        "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1} for alert in alerts],
    }


def anchor(alert: str) -> str:
    return "alert" + re.sub("([A-Z])", r"-\1", alert.removeprefix("Trimaran")).lower()


@dataclass
class Fault:
    """A lasting change of one metric on some nodes, and the only alert that it fires after `minutes`."""

    alert: str
    severity: str
    minutes: int
    nodes: list[str]
    metric: str
    value: int
    summary: str
    labels: dict[str, str] = field(default_factory=dict)
    step: int = 0


BROKER = ["broker-1"]
TARGET = {"job": "nodes", "instance": "a-broker-1"}
DIRECTORY = {**TARGET, "dir": "/data"}
MIRRORED = {"mirror": "old", "topic": "orders"}
CORRUPT = "a-broker-1 has found a corrupt replica."
STUCK = "A group or transaction coordinator on a-broker-1 makes no progress."
FAULTS = [
    Fault("NodeDown", "warning", 5, BROKER, "up", 0, "Prometheus cannot scrape a-broker-1.", TARGET),
    Fault(
        "NodeRestarting", "warning", 3, BROKER, UPTIME, 100, "a-broker-1 has restarted 4 times in 30 minutes.", TARGET, step=-1
    ),
    Fault("BrokerFenced", "warning", 10, CONTROLLERS, FENCED, 2, "Fenced brokers: 2."),
    Fault(
        "CertificateExpiring", "warning", 10, BROKER, EXPIRY, 14 * DAY,
        "The own certificate of a-broker-1 has less than 14 days left.", {"instance": "a-broker-1", "certificate": "own"},
    ),
    Fault("NoQuorum", "critical", 3, CONTROLLERS, QUORUM, 0, "No controller reports a quorum with a leader."),
    Fault("ControllerMissing", "warning", 15, ["controller-3"], QUORUM, 0, "Controllers that are missing from the quorum: 1."),
    Fault("PartitionsOffline", "critical", 3, CONTROLLERS, LEADERLESS, 4, "Partitions without a leader: 4."),
    Fault(
        "PartitionsUnderMinIsr", "critical", 5, CONTROLLERS, UNDER_MIN_ISR, 5,
        "Partitions that reject acks=all writes for lack of in-sync replicas: 5.",
    ),
    Fault(
        "PartitionsUnderReplicated", "warning", 10, CONTROLLERS, UNDER_REPLICATED, 6,
        "Partitions with a replica outside the ISR: 6.",
    ),
    Fault(
        "UncleanElection", "critical", 0, ["controller-2"], UNCLEAN, 1,
        "An unclean leader election may have lost acknowledged records.",
    ),
    Fault("LogDirectoryFailed", "critical", 1, BROKER, DIRECTORY_FAILED, 1, "/data on a-broker-1 has failed.", DIRECTORY),
    Fault("DiskSpaceLow", "warning", 10, BROKER, FREE, 14, "/data on a-broker-1 has 14% free space.", DIRECTORY),
    Fault("DiskFull", "critical", 1, BROKER, OUT_OF_SPACE, 3, "/data on a-broker-1 is full, and rejects writes.", DIRECTORY),
    Fault("ReplicaCorrupt", "warning", 5, BROKER, DAMAGED, 1, CORRUPT, TARGET),
    Fault("ReplicaCorrupt", "warning", 5, BROKER, SCRUBBED, 1, CORRUPT, TARGET),
    Fault("ReplicaCorrupt", "warning", 5, BROKER, REBUILT, 1, CORRUPT, TARGET),
    Fault(
        "ConsumerLag", "warning", 15, BROKER, LAG, 660,
        "The group billing is 11m 0s behind on orders.", {"consumergroup": "billing", "topic": "orders"},
    ),
    Fault(
        "QueueBehind", "warning", 15, BROKER, QUEUE_AGE, 960,
        "The oldest record of jobs in the queue workers is 16m 0s old.", {"group": "workers", "topic": "jobs"},
    ),
    Fault(
        "QueueDiscarding", "warning", 0, BROKER, DISCARDED, 1,
        "The queue workers has discarded records.", {"group": "workers"},
    ),
    Fault(
        "QueueExpiring", "warning", 0, BROKER, EXPIRED, 1,
        "Unfinished records of the queue workers were deleted.", {"group": "workers"},
    ),
    Fault(
        "QueueStalled", "warning", 5, BROKER, STALLED, 2,
        "Partitions in which the queue workers delivers no new records: 2.", {"group": "workers"},
    ),
    Fault(
        "QueueDeadLettersBlocked", "warning", 5, BROKER, DEAD_LETTERS_PENDING, 7,
        "Dead letters that the queue workers cannot store: 7.", {"group": "workers"},
    ),
    Fault("CoordinatorStuck", "warning", 10, BROKER, LOADING, 1, STUCK, TARGET),
    Fault(
        "TransactionsTimingOut", "warning", 30, BROKER, TIMED_OUT, 1,
        "Transactions keep timing out, which delays read_committed consumers.", step=1,
    ),
    Fault(
        "MirrorStopped", "critical", 1, BROKER, MIRROR_STOPPED, 2,
        "Partitions of orders that the mirror old has stopped copying: 2.", MIRRORED,
    ),
    Fault(
        "MirrorLagUnknown", "warning", 10, BROKER, MIRROR_RETRYING, 1,
        "The lag of the mirror old is unknown.", {"mirror": "old"},
    ),
    Fault("MirrorBehind", "warning", 10, BROKER, MIRROR_LAG_TIME, 360, "The mirror old is 6m 0s behind on orders.", MIRRORED),
    Fault(
        "MirrorForgottenProducers", "critical", 1, BROKER, UNCOPIED, 4,
        "Records of orders that are only in the source of the mirror old: 4.", MIRRORED,
    ),
    Fault(
        "MirrorSyncFailing", "warning", 10, BROKER, SYNC_ERRORS, 1,
        "The mirror old cannot copy all topics, settings or group offsets.", {"mirror": "old"},
    ),
    Fault(
        "StandbyNotReady", "warning", 5, BROKER, STANDBY_READY, 0,
        "A failover of the standby recovery is blocked, or would lose more than the last minute.", {"mirror": "recovery"},
    ),
    Fault("BucketUnusable", "critical", 5, BROKER, STORE_USABLE, 0, "a-broker-1 cannot use its bucket.", TARGET),
    Fault(
        "BucketObjectsDamaged", "critical", 1, BROKER, DAMAGED_OBJECTS, 2,
        "Missing or corrupt objects of orders in the bucket: 2.", {"topic": "orders"},
    ),
    Fault(
        "UploadsBehind", "warning", 10, BROKER, UPLOAD_LAG, 420,
        "Records of orders have awaited their upload for 7m 0s.", {"topic": "orders"},
    ),
    Fault("BackupStale", "warning", 5, BROKER, BACKUP_AGE, 960, "Metadata and offsets were last backed up 16m 0s ago."),
    Fault(
        "BackupUnrestorable",
        "warning",
        5,
        BROKER,
        RESTORABLE_AGE,
        1260,
        "A consistent restore would lose the changes of the last 21m 0s.",
    ),
    Fault(
        "ProduceErrors", "warning", 15, BROKER, ERRORS, 600,
        "Produce requests keep failing with MESSAGE_TOO_LARGE.", {"error": "MESSAGE_TOO_LARGE"}, step=600,
    ),
    Fault(
        "ProduceSlow", "warning", 15, BROKER, SYNC_TIME, 200,
        "Appends on a-broker-1 are slow in the stage local_sync.", {**TARGET, "stage": "local_sync"}, step=200,
    ),
    Fault("IsrUnstable", "warning", 30, BROKER, SHRINKS, 1, "Replicas keep leaving their ISRs.", step=1),
    Fault(
        "ThreadsSaturated", "warning", 15, BROKER, BUSY, 300,
        "The network threads of a-broker-1 are saturated.", TARGET, step=55,
    ),
    Fault(
        "MemoryBudgetExhausted", "warning", 15, BROKER, MEMORY, 95,
        "a-broker-1 is short of memory for requests.", {**TARGET, "budget": "requests"},
    ),
]  # fmt: skip


def test_rules_are_valid() -> None:
    run("promtool", "check", "rules", "--lint=all", "--lint-fatal", ALERTS)


def test_every_alert_has_a_fault_and_a_row_in_the_guide() -> None:
    alerts = [rule["alert"] for rule in alert_rules()]
    assert {f"Trimaran{fault.alert}" for fault in FAULTS} == set(alerts)
    rows = re.findall(r'^\| <a id="([a-z-]+)"></a>`(\w+)` \|', GUIDE.read_text(), re.MULTILINE)
    assert rows == [(anchor(alert), alert) for alert in alerts]


@pytest.mark.parametrize("fault", FAULTS, ids=lambda fault: fault.alert)
def test_fault_fires_its_alert_after_the_wait(fault: Fault, tmp_path: Path) -> None:
    faulty, healthy = Cluster("a"), Cluster("b")
    faulty.set(fault.nodes, fault.metric, fault.value, step=fault.step)
    alert, minute = f"Trimaran{fault.alert}", FAULT_START + fault.minutes
    expected = {
        "exp_labels": {"severity": fault.severity, "cluster": "a", **fault.labels},
        "exp_annotations": {"summary": fault.summary, "runbook_url": f"docs/operate/monitoring.md#{anchor(alert)}"},
    }
    evaluate(
        tmp_path,
        faulty.series() + healthy.series(),
        promql_expr_test=[fired_by(minute - 1), fired_by(minute, alert)],
        alert_rule_test=[{"alertname": alert, "eval_time": f"{minute}m", "exp_alerts": [expected]}],
    )


def test_rolling_restart_fires_no_alert(tmp_path: Path) -> None:
    """Each node is down for 2 minutes, and each broker catches up for 5 more. The next node stops at once."""
    cluster, minute = Cluster("a"), FAULT_START
    for controller in CONTROLLERS:
        cluster.stop([controller], minute, minute + 2)
        minute += 2
    for broker in BROKERS:
        cluster.stop([broker], minute, minute + 2)
        cluster.set(CONTROLLERS, FENCED, 1, minute, minute + 2)
        cluster.set(CONTROLLERS, UNDER_REPLICATED, 40, minute, minute + 7)
        cluster.set([broker], LOADING, 1, minute + 7, minute + 8)
        minute += 7
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1)])


def test_stopped_cluster_has_no_quorum(tmp_path: Path) -> None:
    cluster = Cluster("a")
    cluster.stop(CONTROLLERS + BROKERS)
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1, "TrimaranNoQuorum", "TrimaranNodeDown")])


def test_stale_metadata_of_an_isolated_controller_is_ignored(tmp_path: Path) -> None:
    cluster = Cluster("a")
    cluster.set(["controller-3"], QUORUM, 0)
    for metric in [FENCED, LEADERLESS, UNDER_MIN_ISR, UNDER_REPLICATED]:
        cluster.set(["controller-3"], metric, 1)
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1, "TrimaranControllerMissing")])


def test_ending_transactions_alert_when_none_commits(tmp_path: Path) -> None:
    cluster = Cluster("a")
    cluster.set(BROKER, COMMITTED, 1000)
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1, "TrimaranCoordinatorStuck")])


def test_pending_dead_letters_fire_no_alert_while_others_are_stored(tmp_path: Path) -> None:
    cluster = Cluster("a")
    cluster.set(BROKER, DEAD_LETTERS_PENDING, 7)
    cluster.set(BROKER, DEAD_LETTERED, 100, step=100)
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1)])


def test_mirror_lag_is_unknown_although_other_brokers_report_theirs(tmp_path: Path) -> None:
    cluster = Cluster("a")
    del cluster.samples["broker-1", MIRROR_LAG]
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1, "TrimaranMirrorLagUnknown")])


def test_upload_lag_within_a_long_interval_fires_no_alert(tmp_path: Path) -> None:
    cluster = Cluster("a")
    cluster.set(BROKER, UPLOAD_INTERVAL, 3600)
    cluster.set(BROKER, UPLOAD_LAG, 3000)
    evaluate(tmp_path, cluster.series(), promql_expr_test=[fired_by(MINUTES - 1)])


def test_target_that_never_responded_is_recognised_by_its_job_name(tmp_path: Path) -> None:
    series = [{"series": f'up{{job="{job}",instance="x"}}', "values": "0x10"} for job in ["trimaran-brokers", "postgres"]]
    expected = {
        "exp_labels": {"severity": "warning", "job": "trimaran-brokers", "instance": "x"},
        "exp_annotations": {
            "summary": "Prometheus cannot scrape x.",
            "runbook_url": "https://wiki.example/docs/operate/monitoring.md#alert-node-down",
        },
    }
    evaluate(
        tmp_path,
        series,
        external_labels={"trimaran_docs": "https://wiki.example/docs"},
        alert_rule_test=[{"alertname": "TrimaranNodeDown", "eval_time": "5m", "exp_alerts": [expected]}],
    )
