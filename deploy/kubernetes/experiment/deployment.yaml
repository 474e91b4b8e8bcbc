apiVersion: apps/v1
kind: Deployment
metadata:
  name: agent
spec:
  replicas: 10  # at least as many as the scenario has nodes
  selector:
    matchLabels:
      app: priomon-agent
  template:
    metadata:
      labels:
        app: priomon-agent
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: priomon-agent}}
      containers:
        - name: agent
          image: priomon
          command: [python, -m, priomon_lab]
          args: [agent]
          env:
            - name: POD_ADDRESS
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: PRIOMON_BIND, value: $(POD_ADDRESS)}  # IPv4 or IPv6
            - {name: PRIOMON_HTTP, value: $(POD_ADDRESS)}
            - {name: PRIOMON_HTTP_COMMAND_TOKEN_FILE, value: /etc/priomon/http.token}
            - {name: PRIOMON_KEY_FILE, value: /etc/priomon/cluster.key}
          ports:
            - {name: gossip, containerPort: 7946, protocol: UDP}
            - {name: http, containerPort: 7947, protocol: TCP}
          readinessProbe:
            tcpSocket: {port: http}
          resources:  # no limit on the processor, because throttling would delay the timers
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /etc/priomon, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: priomon, defaultMode: 0440}
