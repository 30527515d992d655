# The member list is outside the pod template, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "xenon.name" . }}-members
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.labels" . | nindent 4 }}
data:
  members: {{ include "xenon.members" . | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "xenon.revisionName" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.labels" . | nindent 4 }}
data:
  deployed.json: {{ include "xenon.revision" . | quote }}
