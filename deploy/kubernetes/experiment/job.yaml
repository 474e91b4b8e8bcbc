apiVersion: batch/v1
kind: Job
metadata:
  name: run
spec:
  backoffLimit: 0  # its exit code is the verdict
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: run
          image: priomon
          command: [python, -m, priomon_lab]
          args:
            - cluster
            - scenarios/live-alarms.yaml
            - --agents=agent
            - --token-file=/etc/priomon/http.token
            - --network=real
            - --strict
            - --output=/results
          resources:
            requests: {cpu: 500m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /etc/priomon, readOnly: true}
            - {name: results, mountPath: /results}
      volumes:
        - name: secret
          secret: {secretName: priomon, defaultMode: 0440}
        - name: results
          persistentVolumeClaim: {claimName: results}
