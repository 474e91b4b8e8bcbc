# A headless service. Its name resolves to all agents, which use it as their seed.
apiVersion: v1
kind: Service
metadata:
  name: priomon
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: priomon
  ports:
    - {name: gossip, port: 7946, protocol: UDP}
    - {name: http, port: 7947, protocol: TCP}
