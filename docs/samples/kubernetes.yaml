# Three nodes in Kubernetes, in outline. NOT TESTED as it stands here: try it with a cluster that you can lose.
#
# Agent and mysqld run in one container, the agent as its main process. The image, example/xenon-mysql:8.4 below:
#
#   FROM mysql:8.4
#   COPY xenon xenoncli /usr/local/bin/
#   USER mysql
#   ENTRYPOINT ["xenon", "-c", "/etc/xenon/xenon.json"]
#
# The option file is mysql.cnf from this directory, with each pod's own server_id and report_host.
#
# When all pods run, form the cluster once:
#   kubectl exec xenon-0 -- xenoncli cluster add xenon-1.xenon.db.svc.cluster.local:8801,xenon-2.xenon.db.svc.cluster.local:8801

apiVersion: v1
kind: Service
metadata: {name: xenon}
spec:
  clusterIP: None
  # The names must resolve before the pods are ready, or no first election can be held.
  publishNotReadyAddresses: true
  selector: {app: xenon}
  ports: [{name: agent, port: 8801}, {name: mysql, port: 3306}, {name: http, port: 6060}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: xenon}
spec:
  # Two hosts drained at once leave no majority.
  maxUnavailable: 1
  selector: {matchLabels: {app: xenon}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: xenon}
spec:
  serviceName: xenon
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: xenon}}
  template:
    metadata: {labels: {app: xenon}}
    spec:
      # At least 60: SIGTERM has a leader hand over first. After a SIGKILL it is a failover like any other.
      terminationGracePeriodSeconds: 120
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {labelSelector: {matchLabels: {app: xenon}}, topologyKey: kubernetes.io/hostname}
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999, runAsNonRoot: true}
      initContainers:
        # Once for each new volume, since the image's own entry point does not run: a data folder with the agent's account.
        # accounts.sql, from the same Secret as xenon.json, has a statement a line, as mysqld wants it: SET sql_log_bin = 0,
        # CREATE USER, GRANT.
        - name: data
          image: example/xenon-mysql:8.4
          command: [sh, -c, "test -d /var/lib/mysql/mysql || mysqld --initialize-insecure --init-file=/etc/xenon/accounts.sql"]
          volumeMounts:
            - {name: data, mountPath: /var/lib/mysql, subPath: mysql}
            - {name: config, mountPath: /etc/xenon}
      containers:
        - name: node
          image: example/xenon-mysql:8.4
          # No capability is needed unless the agent moves an address, which a Service does better here.
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          ports: [{containerPort: 8801}, {containerPort: 3306}, {containerPort: 6060}]
          # The agent, not /health, which says no while mysqld is down: a crashed mysqld is the agent's to restart, and a pod that is
          # killed for it is slower.
          livenessProbe:
            tcpSocket: {port: 8801}
            periodSeconds: 10
            failureThreshold: 6
          # Pods become ready when they belong to a cluster whose leader is known. With api-tls-cert: scheme: HTTPS.
          readinessProbe:
            httpGet: {path: /ready, port: 6060}
            periodSeconds: 2
          volumeMounts:
            # Both must persist: a node that forgets its votes may vote twice. Never an emptyDir, nor a volume that pods share.
            - {name: data, mountPath: /var/lib/mysql, subPath: mysql}
            - {name: data, mountPath: /var/lib/xenon, subPath: xenon}
            - {name: config, mountPath: /etc/xenon}
      # Another init container writes xenon.json (mode 0600) into `config` from a Secret, with "enable-apis": true, or nobody answers
      # the probe, and with the pod's own stable name as "endpoint": xenon-0.xenon.db.svc.cluster.local:8801.
      volumes: [{name: config, emptyDir: {medium: Memory}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      # Room for the data twice: a rebuild makes its copy beside it.
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
