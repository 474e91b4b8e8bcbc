# The agents of ../experiment, with a pod for your own commands in place of its job.
# docs/guides/testbed.md shows the commands.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: priomon-lab
resources:
  - ../experiment
  - orchestrator.yaml
patches:
  - patch: |
      $patch: delete
      apiVersion: batch/v1
      kind: Job
      metadata: {name: run}
replacements:  # the orchestrator needs the same code as the agents
  - source: {kind: Deployment, fieldPath: spec.template.spec.containers.0.image}
    targets:
      - select: {kind: StatefulSet}
        fieldPaths: [spec.template.spec.containers.0.image]
