# A job of 4 pods for Kubeflow Trainer v2. ddlaunch reads the nodes and their head from the variables that Trainer sets.
#   kubectl apply -f examples/kubernetes/trainer.yaml
# It brings its own runtime, because Trainer's torch-distributed has no failure policy. fixed.yaml explains the rules.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: trainer
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  name: ddlaunch
  labels:
    trainer.kubeflow.org/framework: torch
spec:
  mlPolicy:
    numNodes: 1
    torch: {}
  template:
    spec:
      replicatedJobs:
      - name: node
        template:
          metadata:
            labels:
              trainer.kubeflow.org/trainjob-ancestor-step: trainer
          spec:
            completionMode: Indexed
            successPolicy:
              rules:
              - succeededCount: 1
            podFailurePolicy:
              rules:
              - action: Ignore
                onPodConditions: [{type: DisruptionTarget, status: "True"}]
              - action: Ignore
                onExitCodes: {operator: In, values: [137, 143, 193]}
              - action: FailJob
                onExitCodes: {operator: NotIn, values: [137, 143, 193]}
            backoffLimitPerIndex: 3
            maxFailedIndexes: 0
            activeDeadlineSeconds: 604800
            template:
              spec:
                restartPolicy: Never
                automountServiceAccountToken: false
                securityContext: {fsGroup: 1000}
                containers:
                - name: node
                  image: ddlaunch-train:1
                  env:
                  - name: DDLAUNCH_TOKEN  # Only the pods of this job can join it.
                    valueFrom:
                      fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"}
                  volumeMounts:
                  - {name: checkpoints, mountPath: /checkpoints}
                  - {name: shm, mountPath: /dev/shm}
                volumes:
                - name: checkpoints
                  persistentVolumeClaim: {claimName: trainer}
                - name: shm
                  emptyDir: {medium: Memory}
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  name: trainer
spec:
  runtimeRef: {name: ddlaunch, kind: TrainingRuntime}
  trainer:
    numNodes: 4
    command: [ddlaunch, train.py, --checkpoint=/checkpoints/model.pt]
    resourcesPerNode:
      requests: {cpu: "1", memory: 1Gi}
      # limits: {nvidia.com/gpu: 8}
