# Runs a scenario once on agents in Kubernetes, and compares it with its simulation.
# docs/guides/testbed.md shows the commands.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: priomon-lab
resources:
  - namespace.yaml
  - service.yaml
  - deployment.yaml
  - results.yaml
  - job.yaml
secretGenerator:
  - name: priomon
    files: [cluster.key, http.token]
images:
  - name: priomon  # set newName and newTag to your registry's image
    newTag: latest
