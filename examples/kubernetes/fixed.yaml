# A job of 8 pods. If a pod is evicted or killed, the others wait for its replacement and resume from the checkpoint.
#   kubectl apply -f examples/kubernetes/fixed.yaml
#   kubectl exec job/fixed -- ddlaunch status
# Needs Kubernetes 1.31, the image of the Dockerfile, and a storage class that offers ReadWriteMany.
# To do without PyTorch, replace train.py with --no-python and ddlaunch-digits, and keep --checkpoint.
# With an emptyDir in place of the claim, a checkpoint is lost with its pod.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: fixed
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
# Gives each pod a name: fixed-0.fixed, fixed-1.fixed, and so on. `subdomain` below must name this Service.
apiVersion: v1
kind: Service
metadata:
  name: fixed
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {batch.kubernetes.io/job-name: fixed}
  ports:
  - {name: metrics, port: 9400}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: fixed
spec:
  completionMode: Indexed
  completions: 8  # both as --nnodes
  parallelism: 8
  # A pod exits with 0 only when the whole job has succeeded. Without this policy, a replacement that comes too
  # late would fail the Job or train again.
  successPolicy:
    rules:
    - succeededCount: 1
  # 137: killed. 143: stopped by a signal. 193: another cause that a new pod may cure. All other codes are final.
  podFailurePolicy:
    rules:
    - action: Ignore
      onPodConditions: [{type: DisruptionTarget}]
    - action: Ignore
      onExitCodes: {operator: In, values: [137, 143, 193]}
    - action: FailJob
      onExitCodes: {operator: NotIn, values: [137, 143, 193]}
  # Kubernetes replaces a pod after 10 s, and doubles that with each failure, ignored or not, up to 10 minutes.
  # With a limit per index, only failures of the same index add to the delay.
  backoffLimitPerIndex: 3
  maxFailedIndexes: 0
  # Ignored failures have no limit, so this is what ends a job that never gets going. Set it above your training time.
  activeDeadlineSeconds: 604800
  template:
    spec:
      subdomain: fixed
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: node
        image: ddlaunch-train:1
        command:
        - ddlaunch
        - --nnodes=8
        - --nproc-per-node=1  # with GPUs: gpu
        - --rdzv-endpoint=fixed-0.fixed:29400
        - --rdzv-id=fixed
        - --metrics-port=0.0.0.0:9400
        - train.py
        - --checkpoint=/checkpoints/model.pt
        env:
        # Only this Job's pods can join. Anyone who can read the pods can read this token too; a Secret is safer.
        - name: DDLAUNCH_TOKEN
          valueFrom:
            fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']"}
        ports:
        - {name: metrics, containerPort: 9400}
        livenessProbe:  # /healthz is served on the --metrics-port
          httpGet: {path: /healthz, port: metrics}
          periodSeconds: 10
          timeoutSeconds: 10
          failureThreshold: 6
        resources:
          requests: {cpu: 100m, memory: 512Mi}
          # limits: {nvidia.com/gpu: 8}
        securityContext:
          readOnlyRootFilesystem: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: checkpoints, mountPath: /checkpoints}
        - {name: tmp, mountPath: /tmp}
        - {name: shm, mountPath: /dev/shm}
      volumes:
      - name: checkpoints
        persistentVolumeClaim: {claimName: fixed}
      - name: tmp  # PyTorch keeps caches there
        emptyDir: {}
      - name: shm  # the default of 64 MB is too little for NCCL and data loaders
        emptyDir: {medium: Memory}
