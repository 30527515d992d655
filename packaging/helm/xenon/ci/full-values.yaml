# Enables every optional part, for `helm lint` and the render tests.
replicas: 5
image: {repository: example/xenon, tag: "1.10"}
imagePullSecrets: [{name: registry-login}]
server:
  image: {repository: example/mariadb, tag: "11.8"}
  options: {innodb_buffer_pool_size: 4G}
config:
  raft: {purge-binlog-wait: 172800000}
  client: {stop-delay: 0}
existingSecret: passwords
application: {database: shop, user: app, existingSecret: app-password, initSql: "CREATE TABLE t (id INT PRIMARY KEY);"}
apiTokensSecret: tokens
tls: {clientSecret: client-tls, apiSecret: api-tls, serverSecret: server-tls}
persistence: {size: 100Gi, storageClass: fast}
backup:
  to: s3://backups/shop
  existingClaim: backups
  keySecret: backup-key
  at: "03:00"
  drillEvery: 7d
  s3: {endpoint: "https://s3.example.com", region: eu-central-1, existingSecret: s3}
restore: {from: /restore/shop, until: "2026-01-31T12:00:00Z", existingClaim: old-backups, keySecret: old-key}
service:
  write: {type: LoadBalancer, annotations: {example.com/internal: true}}
monitoring:
  podMonitor: true
  rules: true
  labels: {release: prometheus}
  tlsConfig: {serverName: shop.example.com}
resources:
  requests: {cpu: 2, memory: 8Gi}
antiAffinity: preferred
zoneSpread: required
nodeAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    nodeSelectorTerms: [{matchExpressions: [{key: example.com/ssd, operator: Exists}]}]
nodeSelector: {example.com/pool: databases}
tolerations: [{key: databases, operator: Exists}]
priorityClassName: databases
podAnnotations: {example.com/owner: shop}
podLabels: {team: shop}
serviceAccountName: backups
extraEnv: [{name: TZ, value: UTC}]
extraVolumes: [{name: scratch, emptyDir: {}}]
extraVolumeMounts: [{name: scratch, mountPath: /scratch}]
resize:
  podAnnotations: {example.com/inject: false}
