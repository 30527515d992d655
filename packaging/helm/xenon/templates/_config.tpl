{{/* The Secrets in use, by their directory below /etc/xenon-secrets. `files` maps each key to the setting that names its file. */}}
{{- define "xenon.secrets" -}}
cluster:
  name: {{ include "xenon.secretName" . | quote }}
  files:
    cluster-secret: server.secret-file
    agent-password: mysql.passwd-file
    replication-password: replication.passwd-file
    admin-password: bootstrap.admin-passwd-file
{{- if (.Values.application).user }}
application:
  name: {{ include "xenon.applicationSecretName" . | quote }}
  files: {password: bootstrap.passwd-file}
{{- end }}
{{- with .Values.apiTokensSecret }}
api-tokens:
  name: {{ quote . }}
  files: {tokens: server.api-tokens-file}
{{- end }}
{{- with .Values.tls.apiSecret }}
api-tls:
  name: {{ quote . }}
  files: {tls.crt: server.api-tls-cert, tls.key: server.api-tls-key}
{{- end }}
{{- with .Values.tls.clientSecret }}
client-tls:
  name: {{ quote . }}
  files: {tls.crt: client.tls-cert, tls.key: client.tls-key}
{{- end }}
{{- with .Values.tls.serverSecret }}
server-tls:
  name: {{ quote . }}
{{- end }}
{{- with .Values.backup.s3.existingSecret }}
s3:
  name: {{ quote . }}
  files: {access-key: backup.s3-access-key-file, secret-key: backup.s3-secret-key-file}
{{- end }}
{{- with .Values.backup.keySecret }}
backup-key:
  name: {{ quote . }}
  files: {key: backup.key-file}
{{- end }}
{{- with and .Values.restore.from .Values.restore.keySecret }}
restore-key:
  name: {{ quote . }}
  files: {key: bootstrap.restore-key-file}
{{- end }}
{{- end -}}

{{/* The keys of xenon.json that `config` must not set. Empty ones are left out of the file. */}}
{{- define "xenon.managedSettings" -}}
# These four come from the environment.
server.bind-address: ""
server.endpoint: ""
server.name: ""
raft.members: ""
# The resize Job authenticates with the cluster secret.
server.tls-ca: ""
server.enable-apis: true
server.peer-address: ":6060"
raft.meta-datadir: /var/lib/mysql/xenon
mysql.basedir: {{ toJson .Values.server.basedir }}
mysql.defaults-file: /etc/xenon/my.cnf
mysql.socket: /run/mysqld/mysqld.sock
mysql.port: 3306
mysql.stop-with-agent: true
mysql.stop-hold: {{ include "xenon.stopHoldSeconds" . }}s
client.listen: ":6446"
client.read-listen: ":6447"
bootstrap.initialize: true
bootstrap.database: {{ (.Values.application).database | default "" | toJson }}
bootstrap.user: {{ (.Values.application).user | default "" | toJson }}
bootstrap.init-sql: {{ empty (include "xenon.initSqlName" .) | ternary "" "/etc/xenon-init-sql" | toJson }}
backup.backupdir: /var/lib/mysql/data
{{- with .Values.restore }}
bootstrap.restore-from: {{ toJson .from }}
bootstrap.restore-until: {{ and .from .until | toJson }}
bootstrap.restore-history: {{ and .from .history (toString .history) | default "" | toJson }}
{{- end }}
{{- with .Values.backup }}
backup.to: {{ toJson .to }}
backup.every: {{ and .to .every | toJson }}
backup.at: {{ and .to .at | toJson }}
backup.keep: {{ and .to .keep | toJson }}
backup.drill-every: {{ and .to .drillEvery | toJson }}
backup.s3-endpoint: {{ toJson .s3.endpoint }}
backup.s3-region: {{ toJson .s3.region }}
{{- end }}
{{- range $directory, $secret := include "xenon.secrets" . | fromYaml }}
{{- range $file, $setting := $secret.files }}
{{ $setting }}: /etc/xenon-secrets/{{ $directory }}/{{ $file }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The keys of xenon.json that `config` may override. */}}
{{- define "xenon.defaultSettings" -}}
server:
  cluster-name: {{ include "xenon.name" . | trimSuffix "-xenon" | quote }}
mysql:
  admin: xenon
  host: 127.0.0.1
client:
  # kube-proxy needs this time to stop sending new connections to a terminating pod.
  stop-delay: 3000
  # Both Services depend on the same readiness probe, so pods that failed it without a primary would also stop reads.
  read-without-primary: true
{{- end -}}

{{/* xenon.json. It must not depend on `replicas`, or scaling would restart all pods. */}}
{{- define "xenon.config" -}}
{{- $config := mergeOverwrite (include "xenon.defaultSettings" . | fromYaml) (deepCopy .Values.config) -}}
{{- range $setting, $value := include "xenon.managedSettings" . | fromYaml -}}
  {{- $path := splitList "." $setting -}}
  {{- $section := get $config (first $path) | default dict -}}
  {{- if or (hasKey $section (last $path)) (hasKey $section (last $path | trimSuffix "-file")) -}}
    {{- fail (printf "the chart manages %s: remove that setting from `config`, and see values.yaml" $setting) -}}
  {{- end -}}
  {{- if $value -}}
    {{- $_ := set $config (first $path) (set $section (last $path) $value) -}}
  {{- end -}}
{{- end -}}
{{- toPrettyJson $config -}}
{{- end -}}

{{/* A value in my.cnf. YAML reads an unquoted ON or OFF as a boolean. */}}
{{- define "xenon.optionValue" -}}
{{- if kindIs "bool" . -}}
{{ ternary "ON" "OFF" . }}
{{- else if kindIs "string" . -}}
"{{ . | replace "\\" "\\\\" | replace "\"" "\\\"" }}"
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end -}}

{{/* my.cnf. The data directory is below the mount point, so that the agent can replace it by renaming. */}}
{{- define "xenon.optionFile" -}}
[mysqld]
datadir = /var/lib/mysql/data
socket = /run/mysqld/mysqld.sock
{{- /* MariaDB 10.11 defaults to latin1, and the image's own option files are not read. A collation implies its character set. */}}
{{- if not (keys .Values.server.options | join " " | replace "-" "_" | regexMatch "(character_set|collation)_server") }}
character_set_server = utf8mb4
{{- end }}
{{- if .Values.tls.serverSecret }}
ssl_cert = /etc/xenon-secrets/server-tls/tls.crt
ssl_key = /etc/xenon-secrets/server-tls/tls.key
{{- end }}
{{- range $name, $value := .Values.server.options }}
{{- if not (kindIs "invalid" $value) }}
{{- range kindIs "slice" $value | ternary $value (list $value) }}
{{ $name }} = {{ include "xenon.optionValue" . }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The claims with backup stores, by their mount point below /. Fails if a store's directory is on none of them. */}}
{{- define "xenon.storeClaims" -}}
{{- $claims := dict -}}
{{- range $name, $values := pick .Values "backup" "restore" -}}
  {{- with $values.existingClaim -}}
    {{- if has . (values $claims) -}}
      {{- fail "a claim can be mounted only once: remove restore.existingClaim, and set restore.from to a directory in /backup" -}}
    {{- end -}}
    {{- $_ := set $claims $name . -}}
  {{- end -}}
{{- end -}}
{{- range $store := list .Values.backup.to .Values.restore.from | compact -}}
  {{- $mount := index (splitList "/" $store) 1 -}}
  {{- if and (hasPrefix "/" $store) (not (hasKey $claims $mount)) -}}
    {{- fail (printf "the store %s needs %s.existingClaim" $store $mount) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $claims -}}
{{- end -}}
