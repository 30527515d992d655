{{- include "xenon.requireSameEndpoints" . }}
{{- include "xenon.requireSameVolumes" . }}
{{- include "xenon.requireSameMembersWhileSuspended" . }}
{{- $name := include "xenon.name" . }}
{{- $secrets := include "xenon.secrets" . | fromYaml }}
{{- $claims := include "xenon.storeClaims" . | fromYaml }}
{{- $scheme := empty .Values.tls.apiSecret | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.labels" . | nindent 4 }}
spec:
  replicas: {{ if .Values.suspend }}0{{ else }}{{ int .Values.replicas }}{{ end }}
  serviceName: {{ $name }}-nodes
  # No pod becomes ready without a quorum, so the pods must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "xenon.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "xenon.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- include "xenon.stringMap" . | nindent 8 }}
        {{- end }}
      annotations:
        kubectl.kubernetes.io/default-container: xenon
        # The configuration is part of the pod template, so a mistake stops the rollout at the first pod. A ConfigMap would
        # also change under the pods that have not been updated.
        xenon.json: | {{- include "xenon.config" . | nindent 10 }}
        my.cnf: | {{- include "xenon.optionFile" . | nindent 10 }}
        {{- with .Values.podAnnotations }}
        {{- include "xenon.stringMap" . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "xenon.podSettings" . | nindent 6 }}
      # The controller deletes a pod without looking at the earlier ones, so the agent holds its stop while the quorum needs it.
      terminationGracePeriodSeconds: {{ include "xenon.stopHoldSeconds" . | add .Values.terminationGracePeriodSeconds }}
      {{- if or .Values.nodeAffinity (ne .Values.antiAffinity "none") }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- if eq .Values.antiAffinity "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "xenon.selector" . | nindent 18 }}
        {{- else if eq .Values.antiAffinity "preferred" }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "xenon.selector" . | nindent 20 }}
        {{- end }}
      {{- end }}
      {{- if ne .Values.zoneSpread "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.zoneSpread "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "xenon.selector" . | nindent 14 }}
      {{- end }}
      initContainers:
        - name: programs
          image: {{ include "xenon.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [cp, -f, /usr/local/bin/xenon, /usr/local/bin/xenoncli, /programs/]
          securityContext: {{- include "xenon.containerSecurityContext" . | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: programs, mountPath: /programs}
      containers:
        - name: xenon
          {{- with .Values.server.image }}
          image: {{ printf "%s:%s" .repository .tag | quote }}
          imagePullPolicy: {{ .pullPolicy }}
          {{- end }}
          command: [/usr/local/bin/xenon, -c, /etc/xenon/xenon.json]
          env:
            - name: XENON_SERVER__NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: XENON_SERVER__ENDPOINT
              value: $(XENON_SERVER__NAME){{ include "xenon.endpointSuffix" . }}
            - name: XENON_SERVER__BIND_ADDRESS
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: XENON_RAFT__MEMBERS
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-members, key: members}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: write, containerPort: 6446}
            - {name: read, containerPort: 6447}
            - {name: mysql, containerPort: 3306}
            - {name: agent, containerPort: 8801}
            - {name: http, containerPort: 6060}
          startupProbe:
            httpGet: {path: /live, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          # This probe checks only the agent, which restarts mysqld faster than the kubelet would.
          livenessProbe:
            httpGet: {path: /live, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A hung agent holds nothing, and is killed without that time.
            terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
          readinessProbe:
            httpGet: {path: /ready, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "xenon.containerSecurityContext" . | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          # No mount uses subPath, because the kubelet would not update a renewed Secret.
          volumeMounts:
            - {name: data, mountPath: /var/lib/mysql}
            - {name: programs, mountPath: /usr/local/bin, readOnly: true}
            - {name: config, mountPath: /etc/xenon, readOnly: true}
            - {name: run, mountPath: /run/mysqld}
            - {name: tmp, mountPath: /tmp}
            {{- range $directory, $_ := $secrets }}
            - {name: {{ $directory }}, mountPath: /etc/xenon-secrets/{{ $directory }}, readOnly: true}
            {{- end }}
            {{- range $directory, $_ := $claims }}
            - {name: {{ $directory }}, mountPath: /{{ $directory }}}
            {{- end }}
            {{- if include "xenon.initSqlName" . }}
            - {name: init-sql, mountPath: /etc/xenon-init-sql, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: programs, emptyDir: {}}
        - {name: run, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - name: config
          downwardAPI:
            items:
              - {path: xenon.json, fieldRef: {fieldPath: "metadata.annotations['xenon.json']"}}
              - {path: my.cnf, fieldRef: {fieldPath: "metadata.annotations['my.cnf']"}}
        {{- range $directory, $secret := $secrets }}
        - name: {{ $directory }}
          secret: {secretName: {{ quote $secret.name }}, defaultMode: 0440}
        {{- end }}
        {{- range $directory, $claim := $claims }}
        - name: {{ $directory }}
          persistentVolumeClaim: {claimName: {{ quote $claim }}}
        {{- end }}
        {{- with include "xenon.initSqlName" . }}
        - name: init-sql
          configMap: {name: {{ quote . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
