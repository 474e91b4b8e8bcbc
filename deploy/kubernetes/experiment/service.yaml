# A headless service. Its name resolves to all agents that are ready.
apiVersion: v1
kind: Service
metadata:
  name: agent
spec:
  clusterIP: None
  selector:
    app: priomon-agent
  ports:
    - {name: http, port: 7947, protocol: TCP}
