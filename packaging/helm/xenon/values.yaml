# The number of nodes. Change it only with `helm upgrade`, which also changes the cluster's membership. Prefer an odd number.
replicas: 3
# Stops all pods, and keeps their volumes and the membership.
suspend: false

# The prefix of all object names; RELEASE-xenon by default. It and clusterDomain identify the nodes, so neither can change later.
fullnameOverride: ""
clusterDomain: cluster.local

# The image with xenon and xenoncli. No image is published: build one with packaging/image/Dockerfile.
image:
  repository: ""
  # The chart's appVersion by default.
  tag: ""
  pullPolicy: IfNotPresent
# For example: [{name: registry-login}]
imagePullSecrets: []

server:
  # The MySQL or MariaDB image. Its entry point and option files are not used, and its /usr/local/bin is hidden.
  # Pin a full version, so that all pods run the same one.
  image:
    repository: mysql
    tag: "8.4"
    pullPolicy: IfNotPresent
  # The server's installation directory in that image.
  basedir: /usr
  # Options for [mysqld], such as `innodb_buffer_pool_size: 4G`. A list repeats its option, and a flag needs `true`.
  # The agent adds the replication options, and sizes the buffer pool and the redo log from resources.limits.memory.
  options: {}

# The first data of a new cluster, created once before any pod is ready. A restored cluster ignores these values.
application:
  database: ""
  # An account at host % with all privileges on that database.
  user: ""
  # A Secret whose key `password` is that of the account. Without it, the chart generates RELEASE-xenon-application.
  existingSecret: ""
  # Statements that run as admin, in that database. Anyone who can read ConfigMaps can read them.
  initSql: ""
  # Instead of initSql: a ConfigMap whose keys end in .sql, and run in the order of their names.
  initSqlConfigMap: ""

# Additional sections and keys for xenon.json, such as `raft: {election-timeout: 2000}`. Anyone who can read pods can read them,
# so pass secrets through extraEnv or extraVolumes. `client: {continuity: transactions}` continues transactions after a crash.
config: {}

# A Secret with the keys cluster-secret, agent-password, replication-password and admin-password. Without it, the chart generates one.
# `helm template`, and tools that use it such as Argo CD, fail without it: they would generate new passwords every time.
existingSecret: ""
# A Secret whose key `tokens` holds the tokens of the HTTP API.
apiTokensSecret: ""

# Secrets of the type kubernetes.io/tls.
tls:
  # For clients of the two Services. The agent reloads it.
  clientSecret: ""
  # For the HTTP API, the dashboard and the metrics. The agent reloads it.
  apiSecret: ""
  # For mysqld. The agent has it reloaded, except on MySQL before 8.0.16.
  serverSecret: ""

# Kubernetes does not allow changing these values in an existing StatefulSet.
persistence:
  # Rebuilds and backups need room for a second copy of the data.
  size: 20Gi
  # Empty selects the default class, and "-" selects volumes without a class.
  storageClass: ""

backup:
  # The store for scheduled backups and the transaction archive: s3://bucket/prefix, or /backup or an existing directory below it.
  to: ""
  # A ReadWriteMany claim, which is mounted at /backup.
  existingClaim: ""
  # A Secret whose key `key` encrypts the store. Keep a copy outside Kubernetes.
  keySecret: ""
  every: 1d
  # The time of day in UTC, such as "03:00".
  at: ""
  keep: 14d
  # The period between restore drills. Empty schedules none.
  drillEvery: 7d
  # These settings also apply to restore.from.
  s3:
    endpoint: ""
    region: ""
    # A Secret with the keys access-key and secret-key.
    existingSecret: ""

# Creates the cluster from a backup store. An existing cluster ignores these values.
restore:
  # s3://bucket/prefix, or a directory in /restore or /backup.
  from: ""
  # The point in time, as for `xenoncli restore --until`. Empty restores everything.
  until: ""
  # The history, from `xenoncli backup list`. Needed only if two clusters have run at the same time.
  history: ""
  # A claim, which is mounted at /restore.
  existingClaim: ""
  # A Secret whose key `key` decrypts that store; backup.keySecret by default.
  keySecret: ""

service:
  write:
    type: ClusterIP
    annotations: {}
  read:
    type: ClusterIP
    annotations: {}

# Both objects need the Prometheus operator.
monitoring:
  podMonitor: false
  # The alert rules select the metrics that the PodMonitor collects.
  rules: false
  # The labels by which your Prometheus selects the two objects.
  labels: {}
  interval: 5s
  # The PodMonitor's tlsConfig, for use with tls.apiSecret.
  tlsConfig: {}

# The resources of the agent and mysqld together. Avoid a CPU limit: throttling can cost the leader its lease.
resources: {}

# One pod per host: required, preferred or none.
antiAffinity: required
# An even spread over zones: required, preferred or none.
zoneSpread: preferred
nodeAffinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Lets a drain evict only one pod at a time.
disruptionBudget: true

podAnnotations: {}
podLabels: {}
# The pods get no API token. A service account is useful only for a cloud identity that grants access to S3.
serviceAccountName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# The time for the handover and the shutdown of mysqld. Raise it for a large buffer pool.
terminationGracePeriodSeconds: 300
# How long a deleted pod keeps running while the cluster would lose its quorum without it. It is added to the grace period, and
# Kubernetes can take half of that sum to delete a namespace.
stopHoldSeconds: 600

extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The Job that checks the cluster and changes the membership before an upgrade or a rollback.
resize:
  # Replaces the pods even if that costs the quorum because another pod is down.
  force: false
  # The Job gets another minute to start. Keep the sum below Helm's --timeout, which is 300 s by default.
  timeoutSeconds: 180
  podAnnotations: {}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}
