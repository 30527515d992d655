{{/* Compares the values with the deployed release. Helm renders before it runs a hook, so a failure here has changed nothing. */}}

{{/* Not empty if Helm can read the cluster. Otherwise, as in `helm template`, a lookup does not even return an empty list. */}}
{{- define "xenon.canLookUp" -}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "" }}true{{ end -}}
{{- end -}}

{{/* A quantity in bytes. Kubernetes stores another spelling of some, such as 1536Mi for 1.5Gi. */}}
{{- define "xenon.bytes" -}}
{{- $number := regexFind "^[0-9.]+" . -}}
{{- $unit := trimPrefix $number . -}}
{{- $base := hasSuffix "i" $unit | ternary 1024 1000 -}}
{{- $exponents := dict "K" 1 "k" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6 -}}
{{- $bytes := eq $unit "m" | ternary (divf $number 1000) (float64 $number) -}}
{{- range until (get $exponents (trimSuffix "i" $unit) | default 0) -}}
  {{- $bytes = mulf $bytes $base -}}
{{- end -}}
{{- ceil $bytes | int64 -}}
{{- end -}}

{{/* One spelling for equal sizes, which the values schema accepts. */}}
{{- define "xenon.size" -}}
{{- $size := . -}}
{{- $bytes := include "xenon.bytes" . | int64 -}}
{{- range list "M" "G" "T" "P" "Mi" "Gi" "Ti" "Pi" -}}
  {{- $unit := include "xenon.bytes" (print 1 .) | int64 -}}
  {{- if eq (mod $bytes $unit) 0 }}{{ $size = print (div $bytes $unit) . }}{{ end -}}
{{- end -}}
{{- $size -}}
{{- end -}}

{{/* Other endpoints would be other nodes: Helm would delete the running pods, or they would no longer find each other. */}}
{{- define "xenon.requireSameEndpoints" -}}
{{- $suffix := include "xenon.endpointSuffix" . -}}
{{- range (lookup "v1" "ConfigMap" .Release.Namespace "").items -}}
  {{- $labels := dig "metadata" "labels" dict . -}}
  {{- $isOwn := and (eq (get $labels "app.kubernetes.io/name") "xenon") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) -}}
  {{- $members := dig "data" "members" "" . -}}
  {{- if and $isOwn $members (not (hasSuffix $suffix $members)) -}}
    {{- $name := trimSuffix "-members" .metadata.name -}}
    {{- $domain := splitList "," $members | first | trimPrefix (printf "%s-0.%s-nodes.%s.svc." $name $name $.Release.Namespace) | trimSuffix ":8801" -}}
    {{- fail (printf "the nodes of this release cannot be renamed: set fullnameOverride to %s and clusterDomain to %s. To move the data, restore a backup into a new release" $name $domain) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Kubernetes would refuse the StatefulSet only after the resize Job has changed the membership. */}}
{{- define "xenon.requireSameVolumes" -}}
{{- $name := include "xenon.name" . -}}
{{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) -}}
  {{- $size := toString .spec.resources.requests.storage -}}
  {{- if ne (include "xenon.bytes" $size) (include "xenon.bytes" $.Values.persistence.size) -}}
    {{- fail (printf "persistence.size must stay %s while the StatefulSet %s exists: see \"Enlarge the volumes\" in the manual" $size $name) -}}
  {{- end -}}
  {{- $class := hasKey .spec "storageClassName" | ternary (.spec.storageClassName | default "-") "" -}}
  {{- if ne $class $.Values.persistence.storageClass -}}
    {{- fail (printf "persistence.storageClass must stay %q while the StatefulSet %s exists" $class $name) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The resize Job needs running pods to change the membership. */}}
{{- define "xenon.requireSameMembersWhileSuspended" -}}
{{- $name := include "xenon.name" . -}}
{{- $pods := dig "spec" "replicas" 1 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) | int -}}
{{- $members := dig "data" "members" "" (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-members" $name)) -}}
{{- $count := splitList "," $members | len -}}
{{- if and (eq $pods 0) $members (ne $count (int .Values.replicas)) -}}
  {{- fail (printf "replicas must stay %d while the cluster is suspended: upgrade with suspend=false and replicas=%d first" $count $count) -}}
{{- end -}}
{{- end -}}

{{/* Describes this revision for the resize Job, which compares it with the deployed one even where Helm cannot. */}}
{{- define "xenon.revision" -}}
{{- $statefulSet := include (print .Template.BasePath "/statefulset.yaml") . | fromYaml -}}
{{- $fixed := dict "fullnameOverride" (include "xenon.name" .) "clusterDomain" .Values.clusterDomain -}}
{{- $_ := set $fixed "persistence.size" (include "xenon.size" .Values.persistence.size) -}}
{{- $_ = set $fixed "persistence.storageClass" .Values.persistence.storageClass -}}
{{- dict "fixed" $fixed "pods" (toJson $statefulSet.spec.template | sha256sum) | toJson -}}
{{- end -}}

{{/* The name does not depend on fullnameOverride, so that a renamed revision still finds the deployed one. */}}
{{- define "xenon.revisionName" -}}
{{ .Release.Name }}-xenon-revision
{{- end -}}

{{/* Adds what only the Job needs. The fixed values may change after the operator has deleted the StatefulSet. */}}
{{- define "xenon.rollout" -}}
{{- $rollout := include "xenon.revision" . | fromJson -}}
{{- $_ := set $rollout "force" (.Values.resize.force | default false) -}}
{{- $deployed := lookup "v1" "ConfigMap" .Release.Namespace (include "xenon.revisionName" .) -}}
{{- if and $deployed (not (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "xenon.name" .))) -}}
  {{- $_ = set $rollout "replaces" (get $deployed.data "deployed.json" | fromJson).fixed -}}
{{- end -}}
{{- toJson $rollout -}}
{{- end -}}
