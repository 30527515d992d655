{{- $name := include "xenon.name" . -}}
# Refuses a rollout that would cost the quorum, and a change of a fixed value.
# Changes the membership before Helm changes the number of pods. Members are also added now, as learners: a pod that returns with
# its old volume is unready until it is a member again, and `helm --wait` runs post-upgrade hooks only when all pods are ready.
apiVersion: batch/v1
kind: Job
metadata:
  {{- if include "xenon.canLookUp" . }}
  name: {{ $name }}-resize
  {{- else }}
  # `kubectl apply` neither deletes the previous Job nor may change it, so other values get another name.
  name: {{ $name }}-resize-{{ list .Chart.Version .Values | toJson | sha256sum | trunc 8 }}
  {{- end }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "xenon.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: {{ add .Values.resize.timeoutSeconds 60 }}
  {{- if include "xenon.canLookUp" . }}
  ttlSecondsAfterFinished: 86400
  {{- else }}
  # `kubectl apply` does not run a finished Job again, so it must be gone when `replicas` returns to an earlier number.
  ttlSecondsAfterFinished: 300
  {{- end }}
  template:
    metadata:
      labels:
        {{- include "xenon.releaseLabels" . | nindent 8 }}
        app.kubernetes.io/component: resize
      annotations:
        # The Job has its own configuration, because the deployed one may be what the upgrade repairs.
        xenon.json: |
          {"server": {"secret-file": "/etc/xenon/cluster-secret"}}
        rollout.json: {{ include "xenon.rollout" . | quote }}
        {{- with .Values.resize.podAnnotations }}
        {{- include "xenon.stringMap" . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "xenon.podSettings" . | nindent 6 }}
      restartPolicy: Never
      {{- with .Values.nodeAffinity }}
      affinity:
        nodeAffinity: {{- toYaml . | nindent 10 }}
      {{- end }}
      containers:
        - name: resize
          image: {{ include "xenon.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - /usr/local/bin/xenoncli
            - --config=/etc/xenon/xenon.json
            - cluster
            - resize
            - {{ include "xenon.members" . | quote }}
            - --yes
            - --wait={{ int .Values.resize.timeoutSeconds }}
            # The ConfigMap still has the old list. If the lists are equal, a broken cluster does not fail the Job.
            - --deployed=/etc/xenon/members
            - --rollout=/etc/xenon/rollout.json
          env:
            - {name: USER, value: helm}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- include "xenon.containerSecurityContext" . | nindent 12 }}
          resources: {{- toYaml .Values.resize.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/xenon, readOnly: true}
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - downwardAPI:
                  items:
                    - {path: xenon.json, fieldRef: {fieldPath: "metadata.annotations['xenon.json']"}}
                    - {path: rollout.json, fieldRef: {fieldPath: "metadata.annotations['rollout.json']"}}
              # These objects may be missing after a failed installation.
              - configMap: {name: {{ include "xenon.revisionName" . }}, optional: true}
              - configMap: {name: {{ $name }}-members, optional: true}
              - secret:
                  name: {{ include "xenon.secretName" . | quote }}
                  optional: true
                  items:
                    - {key: cluster-secret, path: cluster-secret}
