{{/* The prefix of object names. A pod's name is also its node's name, which has at most 40 characters. */}}
{{- define "xenon.name" -}}
{{- $name := .Values.fullnameOverride | default (printf "%s-xenon" .Release.Name) -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,35}[a-z0-9])?$" $name) -}}
{{- fail (printf "the name %s must begin with a letter and have at most 37 letters, digits and hyphens: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "xenon.secretName" -}}
{{- .Values.existingSecret | default (include "xenon.name" .) -}}
{{- end -}}

{{/* `helm upgrade --reuse-values` from an older chart has no `application`. */}}
{{- define "xenon.applicationSecretName" -}}
{{- (.Values.application).existingSecret | default (printf "%s-application" (include "xenon.name" .)) -}}
{{- end -}}

{{/* The ConfigMap with the SQL of a new cluster; empty if there is none. */}}
{{- define "xenon.initSqlName" -}}
{{- if (.Values.application).initSql -}}
{{ include "xenon.name" . }}-init-sql
{{- else -}}
{{ (.Values.application).initSqlConfigMap | default "" }}
{{- end -}}
{{- end -}}

{{/* `helm upgrade --reuse-values` from an older chart has no `stopHoldSeconds`. */}}
{{- define "xenon.stopHoldSeconds" -}}
{{- kindIs "invalid" .Values.stopHoldSeconds | ternary 600 .Values.stopHoldSeconds | int -}}
{{- end -}}

{{- define "xenon.image" -}}
{{- $repository := required "set image.repository to an image that you have built with packaging/image/Dockerfile" .Values.image.repository -}}
{{- printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end -}}

{{- define "xenon.releaseLabels" -}}
app.kubernetes.io/name: xenon
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Selects the database pods, but not the pod of the resize Job. */}}
{{- define "xenon.selector" -}}
{{ include "xenon.releaseLabels" . }}
app.kubernetes.io/component: database
{{- end -}}

{{- define "xenon.labels" -}}
{{ include "xenon.releaseLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The part of an agent's endpoint that follows the pod's name. */}}
{{- define "xenon.endpointSuffix" -}}
.{{ include "xenon.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:8801
{{- end -}}

{{- define "xenon.members" -}}
{{- range $index := until (int .Values.replicas) -}}
{{ if $index }},{{ end }}{{ include "xenon.name" $ }}-{{ $index }}{{ include "xenon.endpointSuffix" $ }}
{{- end -}}
{{- end -}}

{{/* Renders labels or annotations with string values. toString would turn 1000000 into 1e+06. */}}
{{- define "xenon.stringMap" -}}
{{- $strings := dict -}}
{{- range $key, $value := . -}}
{{- $_ := set $strings $key (kindIs "string" $value | ternary $value (toJson $value)) -}}
{{- end -}}
{{- toYaml $strings -}}
{{- end -}}

{{- define "xenon.containerSecurityContext" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* The settings that the database pods and the resize Job share. */}}
{{- define "xenon.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- include "xenon.stringMap" . | nindent 2 }}
{{- end }}
{{- range $key, $value := pick .Values "imagePullSecrets" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- end -}}
