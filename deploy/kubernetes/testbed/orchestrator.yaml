# The pod orchestrator-0 only waits, because `kubectl exec` and `kubectl cp` need a running pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: orchestrator
spec:
  serviceName: orchestrator
  podManagementPolicy: Parallel  # so that a pod with a wrong image can be replaced
  selector:
    matchLabels:
      app: priomon-orchestrator
  template:
    metadata:
      labels:
        app: priomon-orchestrator
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1  # as the first process, `sleep` ignores SIGTERM
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: orchestrator
          image: priomon
          command: [sleep, infinity]
          workingDir: /lab
          resources:
            requests: {cpu: 500m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /etc/priomon, readOnly: true}
            - {name: files, mountPath: /lab}
            - {name: results, mountPath: /lab/results}
      volumes:
        - name: secret
          secret: {secretName: priomon, defaultMode: 0440}
        - name: files
          emptyDir: {}
        - name: results
          persistentVolumeClaim: {claimName: results}
