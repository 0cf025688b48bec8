image:
  # No public registry has the image. Build it with `make image`, push it, and name it here.
  repository: trimaran
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
# For example: [{name: registry-login}]
imagePullSecrets: []

# Objects are named after the release and the chart. These values replace the chart's name, or the whole name.
nameOverride: ""
fullnameOverride: ""
# Labels for all objects and pods.
commonLabels: {}
# The DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
# Omits the Job that refuses to remove a broker with replicas. Those replicas then go offline.
skipScaleDownCheck: false

brokers:
  replicas: 3
  # `helm upgrade` lowers `replicas` only if this is true, and the brokers with the highest ids have been drained.
  allowScaleDown: false
  # A broker sizes its buffers and threads by the limits. The page cache uses the remaining memory.
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}
  # One volume claim for each pod, which outlives the pod and the release. An upgrade cannot change these values.
  storage:
    size: 20Gi
    # Default: the default class of the Kubernetes cluster.
    storageClass: ""
  # "hard" never places two brokers on one Kubernetes node. "soft" does so if there are too few nodes.
  podAntiAffinity: hard
  # Brokers are spread over the zones. With DoNotSchedule, a pod stays pending if its zone has no capacity.
  zoneSpread: ScheduleAnyway
  nodeAffinity: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  # A deleted pod keeps running for at most this long, while stopping it would stop writes. With 0, it never waits.
  stopWaitSeconds: 300
  # Further time to transfer leaderships and flush. Keep it above controlled.shutdown.timeout.ms, which defaults to 30 s.
  terminationGracePeriodSeconds: 90
  # An update waits this long after a pod is ready, until DNS caches have dropped the pod's old address.
  minReadySeconds: 30
  # Additions to the server's container. A KAFKA_* variable overrides `config`, and can take its value from a Secret.
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# These values have the same meaning as those of the brokers.
controllers:
  # An odd number, which an upgrade cannot change. Three tolerate one failure, and five tolerate two.
  replicas: 3
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}
  storage:
    size: 5Gi
    storageClass: ""
  podAntiAffinity: hard
  zoneSpread: ScheduleAnyway
  nodeAffinity: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  podAnnotations: {}
  podLabels: {}
  stopWaitSeconds: 300
  terminationGracePeriodSeconds: 60
  minReadySeconds: 30
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# Settings of docs/reference/settings.md, with flat keys such as `num.partitions: 6`. A change restarts the role's pods one by one.
# Quote numbers of more than 15 digits, because Helm rounds them.
config:
  broker: {}
  controller:
    # This applies only to a new cluster. Afterwards, use `trimaran config set self.healing.mode=...`.
    initial.self.healing.mode: auto

# For a cluster without encryption and logins, set both tls.enabled and auth.enabled to false.
tls:
  enabled: true
  # A Secret with the certificate authority in tls.crt and tls.key, as cert-manager writes it.
  # Default: Helm generates an authority at the installation, which is valid for ten years.
  existingSecret: ""
  # A node gets a new certificate with each new pod and each change of the authority. It is valid for this many days.
  certificateDays: 1825
  # Further DNS names and IP addresses for the brokers' certificates, such as the name of an Ingress.
  extraHosts: []
  # Further authorities that the nodes trust, in PEM format. Each of them can create any identity.
  extraAuthorities: ""
  # The time between the steps in which a running pod applies a changed authority. Keep it above the time in which
  # Kubernetes updates a mounted Secret in all pods, which is usually less than two minutes.
  rotationStepSeconds: 300
  # For the container that applies it. Requests that equal the limits preserve a pod's QoS class Guaranteed.
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {cpu: 20m, memory: 64Mi}
  # A Secret with ready-made certificates: ca.pem, controller-0.pem, broker-0.pem and so on. It replaces the six values
  # above, and no pod sees the authority's key.
  nodeCertificatesSecret: ""

auth:
  enabled: true
  # The super user that the brokers create.
  adminUser: admin
  # A Secret with that user's password in the key `password`. Default: Helm generates one at the installation.
  existingSecret: ""

# Spreads the replicas of each partition over the zones. It needs Kubernetes 1.35, or 1.34 with the feature gate
# PodTopologyLabelsAdmission.
rackAwareness:
  enabled: false
  # The pod label that becomes broker.rack. Kubernetes copies only the zone and the region from the node to the pod.
  podLabel: topology.kubernetes.io/zone

# The bucket for tiered topics and the backup. See docs/operate/tiered-storage.md.
tieredStorage:
  # The brokers' remote.log.storage.url, such as s3://BUCKET/PREFIX?region=eu-west-1. Each cluster needs its own prefix.
  url: ""
  # A Secret whose keys become the brokers' environment variables, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  existingSecret: ""
  # For workload identity, the brokers get a ServiceAccount with these annotations, which is named like their StatefulSet.
  # For example: {eks.amazonaws.com/role-arn: "arn:aws:iam::ACCOUNT:role/ROLE"}
  serviceAccountAnnotations: {}
  # A ServiceAccount of your own for the brokers, instead of that one.
  existingServiceAccount: ""

# The ClusterIP Service through which clients find a broker.
service:
  annotations: {}

# Access for Kafka clients outside Kubernetes, through one Service for each broker.
external:
  enabled: false
  # NodePort or LoadBalancer.
  type: NodePort
  # The DNS name or IP address that each broker advertises, in the order of the broker ids.
  addresses: []
  # Without `addresses`, a broker advertises POD_NAME.DOMAIN. Without both, it advertises the IP address of its
  # Kubernetes node, which works only with NodePort.
  domain: ""
  # NodePort: the port of broker 0. Broker 1 has the next port, and so on. Kubernetes assigns the ports from 30086 to
  # other Services before the lower ones, which are therefore likely to be free.
  firstNodePort: 30050
  # LoadBalancer: the port of every load balancer, and the networks that may connect to it.
  port: 9094
  sourceRanges: []
  # Local preserves the clients' addresses for ACLs and quotas, but a node port then works only on the broker's node.
  externalTrafficPolicy: Cluster
  # Annotates each Service with its broker's name, so that ExternalDNS creates the record.
  externalDns:
    enabled: false
  annotations: {}

# A PodMonitor for the Prometheus Operator.
monitoring:
  enabled: false
  scrapeInterval: 30s
  # Labels by which Prometheus selects the PodMonitor.
  labels: {}
  # The value of the label `cluster` in all metrics. Default: NAME.NAMESPACE.
  clusterLabel: ""
  # A Secret with Prometheus' client certificate in tls.crt and tls.key, and the authority in ca.crt.
  # Default: Helm issues the certificate, which it can do only with an authority that it generated.
  existingSecret: ""
  # The common name of that certificate, which must be its whole subject.
  commonName: prometheus

# On OpenShift, set the three ids to null, so that the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Without this policy, Kubernetes changes the owner of every log file at every start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
