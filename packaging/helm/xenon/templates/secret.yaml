{{- $name := include "xenon.name" . }}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- if not (include "xenon.canLookUp" .) }}
{{- fail (printf "Helm cannot read the cluster, so every rendering would replace the passwords: set existingSecret (to %s if the release is deployed), or use --dry-run=server" $name) }}
{{- end }}
{{- range $index := until (int .Values.replicas) }}
{{- $claim := printf "data-%s-%d" $name $index }}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/name" "" .) "xenon" }}
{{- fail (printf "the Secret %s is missing, and new passwords would not match the data in %s: restore the Secret or set existingSecret" $name $claim) }}
{{- end }}
{{- end }}
{{- end -}}
# The passwords belong to the data. Helm creates a hook but does not manage it, so no upgrade, rollback or uninstall changes them.
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.releaseLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
type: Opaque
data:
  {{- range list "cluster-secret" "agent-password" "replication-password" "admin-password" }}
  {{ . }}: {{ randAlphaNum 32 | b64enc | quote }}
  {{- end }}
{{- end }}
