# Audits the group billing each night, beside the Helm release orders. The job fails unless the exit code is 0.
# Put in your image. This manifest is untested.
apiVersion: batch/v1
kind: CronJob
metadata: {name: billing-audit}
spec:
  schedule: "0 3 * * *"
  jobTemplate:
    spec:
      backoffLimit: 0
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
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: audit
              image: registry.example.com/team/oncelog:VERSION
              command: [/oncelog, group, audit, billing, --match, key, --since, 25h, --bootstrap, "orders-oncelog:9092"]
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
              volumeMounts: [{name: ids, mountPath: /tmp}]       # a large audit sorts its ids there
          volumes: [{name: ids, emptyDir: {}}]
