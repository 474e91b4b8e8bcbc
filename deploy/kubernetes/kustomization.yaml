# An agent on each node of a Kubernetes cluster. docs/guides/deploy.md shows how to create the secret's two files.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: priomon
resources:
  - namespace.yaml
  - service.yaml
  - daemonset.yaml
secretGenerator:
  - name: priomon
    files: [cluster.key, http.token]
images:
  - name: priomon  # set newName and newTag to your registry's image
    newTag: latest
