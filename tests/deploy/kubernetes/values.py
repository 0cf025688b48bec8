"""Sets of values for the chart, as arguments of Helm's `--set`."""

PLAINTEXT = ("tls.enabled=false", "auth.enabled=false")
SINGLE = ("brokers.replicas=1", "controllers.replicas=1")
LOAD_BALANCERS = (
    "external.enabled=true,external.type=LoadBalancer,external.domain=kafka.example,external.externalDns.enabled=true",
)
BUCKET = (
    "tieredStorage.url=file:///mnt/bucket",
    "brokers.extraVolumes[0].name=bucket,brokers.extraVolumes[0].persistentVolumeClaim.claimName=bucket",
    "brokers.extraVolumeMounts[0].name=bucket,brokers.extraVolumeMounts[0].mountPath=/mnt/bucket",
)

VALUE_SETS = {
    "defaults": (),
    "plaintext": (*PLAINTEXT, *SINGLE, "monitoring.enabled=true", "external.enabled=true"),
    "own-secrets": (
        "tls.existingSecret=ca",
        "auth.existingSecret=admin",
        "monitoring.enabled=true,monitoring.existingSecret=scrape",
    ),
    "ready-made": ("tls.nodeCertificatesSecret=nodes", "auth.existingSecret=admin"),
    "tiered": (*BUCKET, "tieredStorage.existingSecret=keys,tieredStorage.serviceAccountAnnotations.role=brokers"),
    "everything": (
        *LOAD_BALANCERS,
        "external.sourceRanges={192.0.2.0/24},external.annotations.a=b,service.annotations.a=b",
        "fullnameOverride=a-name-that-is-longer-than-a-statefulset-can-have-by-far",
        "commonLabels.team=data,imagePullSecrets[0].name=login,clusterDomain=cluster.example",
        "rackAwareness.enabled=true,monitoring.enabled=true,monitoring.labels.release=prometheus",
        "tls.extraHosts={http.example},controllers.replicas=5,controllers.podAntiAffinity=soft",
        "brokers.zoneSpread=DoNotSchedule,brokers.storage.storageClass=fast,brokers.nodeSelector.disk=ssd",
        "brokers.tolerations[0].operator=Exists,brokers.podLabels.a=b,brokers.podAnnotations.a=b",
        "brokers.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].key=a",
        "brokers.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].operator=Exists",
        "controllers.extraEnv[0].name=KAFKA_LOGGING_FORMAT,controllers.extraEnv[0].value=json",
        "brokers.extraVolumes[0].name=keys,brokers.extraVolumes[0].secret.secretName=keys",
        "brokers.extraVolumeMounts[0].name=keys,brokers.extraVolumeMounts[0].mountPath=/etc/keys",
    ),
}
