{{- $name := include "xenon.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # The agents must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {{- include "xenon.selector" . | nindent 4 }}
  ports:
    - {name: agent, port: 8801}
    - {name: mysql, port: 3306}
    - {name: http, port: 6060}
{{- range $port, $service := .Values.service }}
---
# Every agent routes this port to the right server, so a failover does not depend on the Kubernetes API.
apiVersion: v1
kind: Service
metadata:
  name: {{ eq $port "write" | ternary $name (printf "%s-read" $name) | quote }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "xenon.labels" $ | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- include "xenon.stringMap" . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if eq $port "read" }}
  # Each pod's read port uses another replica, and the connections of one client must see the same one.
  sessionAffinity: ClientIP
  {{- end }}
  selector: {{- include "xenon.selector" $ | nindent 4 }}
  ports:
    - {name: mysql, port: 3306, targetPort: {{ $port }}}
{{- end }}
