{{- if .Values.disruptionBudget -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "xenon.name" . | quote }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.labels" . | nindent 4 }}
spec:
  # Larger clusters get no larger budget, because only three MariaDB nodes vote.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "xenon.selector" . | nindent 6 }}
{{- end }}
