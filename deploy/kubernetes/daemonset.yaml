apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: priomon
spec:
  selector:
    matchLabels:
      app: priomon
  template:
    metadata:
      labels:
        app: priomon
    spec:
      hostNetwork: true  # to measure the node's network
      dnsPolicy: ClusterFirstWithHostNet
      automountServiceAccountToken: false
      tolerations:
        - operator: Exists  # also on the nodes of the control plane
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: own-state  # fsGroup does not apply to a folder of the node
          image: priomon
          command: [chown, "10001:10001", /var/lib/priomon]
          resources:
            requests: {cpu: 20m, memory: 16Mi}
            limits: {memory: 64Mi}
          securityContext:
            runAsUser: 0
            runAsNonRoot: false
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN]}
          volumeMounts:
            - {name: state, mountPath: /var/lib/priomon}
      containers:
        - name: agent
          image: priomon
          args: [run]
          env:
            - name: HOST_ADDRESS
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - name: PRIOMON_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: PRIOMON_BIND, value: $(HOST_ADDRESS)}  # IPv4 or IPv6, and not the machine's other interfaces
            - {name: PRIOMON_HTTP, value: $(HOST_ADDRESS)}
            - {name: PRIOMON_HTTP_TOKEN_FILE, value: /etc/priomon/http.token}
            - {name: PRIOMON_KEY_FILE, value: /etc/priomon/cluster.key}
            - {name: PRIOMON_LOG_FORMAT, value: json}
            - {name: PRIOMON_SCOPE, value: machine}  # measure the node, not the limits below
            - {name: PRIOMON_SEEDS, value: priomon}
            - {name: PRIOMON_STATE_DIR, value: /var/lib/priomon}
            - {name: PRIOMON_TAGS, value: guest=yes}  # no alert if the agent stops cleanly
          ports:
            - {name: gossip, containerPort: 7946, protocol: UDP}
            - {name: http, containerPort: 7947, protocol: TCP}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 30
            timeoutSeconds: 5
          resources:
            requests: {cpu: 20m, memory: 64Mi}
            limits: {memory: 384Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /etc/priomon, readOnly: true}
            - {name: state, mountPath: /var/lib/priomon}
      volumes:
        - name: secret
          secret: {secretName: priomon, defaultMode: 0440}
        - name: state
          hostPath: {path: /var/lib/priomon-kubernetes, type: DirectoryOrCreate}  # outlives the pod
