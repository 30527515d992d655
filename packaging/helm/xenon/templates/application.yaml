{{- $name := include "xenon.name" . }}
{{- $application := .Values.application | default dict }}
{{- if and $application.user (not $application.database) }}
{{- fail "application.user needs application.database" }}
{{- end }}
{{- $config := .Values.config }}
{{- $accounts := list "root" (dig "mysql" "admin" "xenon" $config) (dig "replication" "user" "repl" $config) (dig "bootstrap" "admin-user" "admin" $config) }}
{{- if has $application.user $accounts }}
{{- fail (printf "application.user cannot be %s, which is one of the cluster's own accounts" $application.user) }}
{{- end }}
{{- if and $application.initSql $application.initSqlConfigMap }}
{{- fail "set only one of application.initSql and application.initSqlConfigMap" }}
{{- end }}
{{- $secret := include "xenon.applicationSecretName" . }}
{{- if and $application.user (not $application.existingSecret) (not (lookup "v1" "Secret" .Release.Namespace $secret)) }}
{{- if not (include "xenon.canLookUp" .) }}
{{- fail "Helm cannot read the cluster, so every rendering would replace the application's password: set application.existingSecret" }}
{{- end }}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) }}
{{- fail (printf "application.user applies only to a new cluster, and %s has volumes: create the account as admin, or set application.existingSecret" $name) }}
{{- end }}
# Like the cluster's passwords, this one belongs to the data.
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $secret }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.releaseLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
type: Opaque
data:
  password: {{ randAlphaNum 32 | b64enc | quote }}
{{- end }}
{{- with $application.initSql }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "xenon.initSqlName" $ | quote }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "xenon.labels" $ | nindent 4 }}
data:
  init.sql: {{ toJson . }}
{{- end }}
