{{- define "xenon.monitoringMetadata" -}}
name: {{ include "xenon.name" . | quote }}
namespace: {{ quote .Release.Namespace }}
labels: {{- include "xenon.stringMap" (merge (include "xenon.labels" . | fromYaml) .Values.monitoring.labels) | nindent 2 }}
{{- end }}

{{- $job := printf "%s/%s" .Release.Namespace (include "xenon.name" .) }}
{{- if .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "xenon.monitoringMetadata" . | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "xenon.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      interval: {{ .Values.monitoring.interval }}
      {{- if .Values.tls.apiSecret }}
      scheme: https
      tlsConfig: {{- toYaml .Values.monitoring.tlsConfig | nindent 8 }}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
        # The default instance is the pod's address, which changes with every restart.
        - action: replace
          targetLabel: instance
          sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name]
          separator: /
{{- end }}

{{- if .Values.monitoring.rules }}
{{- /* A test keeps files/alerts.yml equal to the manual's sample. Each metric gets a job selector, or every release would alert for all. */}}
{{- $alerts := .Files.Get "files/alerts.yml" | fromYaml }}
{{- $selector := printf "{job=%q}" $job }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $scoped := regexReplaceAll `\bxenon_\w+` (replace `{job="xenon"}` $selector .expr) (print "${0}" $selector) }}
{{- $_ := set . "expr" (replace "}{" "," $scoped) }}
{{- $_ := set .labels "namespace" $.Release.Namespace }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "xenon.monitoringMetadata" . | nindent 2 }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
