# A volume for the backups of the release `orders`, and a CronJob that fills it. See docs/guide/scheduled-backups.md.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: orders-backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 80Gi}}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: orders-backup}
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata: {labels: {orders-oncelog-client: "true"}}      # passes the chart's NetworkPolicy
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: orders-oncelog-0}}
          containers:
            - name: backup
              image: registry.example.com/team/oncelog:shell
              imagePullPolicy: Always
              command: [/bin/sh, /script/oncelog-backup, /backup, --data-dir, /var/lib/oncelog, --admin, "orders-oncelog-admin:9644"]
              env: [{name: PATH, value: "/:/bin"}]      # the binary is /oncelog
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts:
                - {name: script, mountPath: /script}
                - {name: data, mountPath: /var/lib/oncelog, readOnly: true}
                - {name: backups, mountPath: /backup}
          volumes:
            - {name: script, configMap: {name: oncelog-backup}}
            - {name: data, persistentVolumeClaim: {claimName: data-orders-oncelog-0}}
            - {name: backups, persistentVolumeClaim: {claimName: orders-backups}}
