# A job of 4 pods for Volcano. ddlaunch reads the nodes and their head from the variables of the plugin pytorch.
#   kubectl apply -f examples/kubernetes/volcano.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: volcano
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: {storage: 1Gi}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: volcano
spec:
  schedulerName: volcano
  minAvailable: 4
  minSuccess: 1  # a pod exits with 0 only when the whole job has succeeded
  plugins:
    pytorch: []
    svc: [--publish-not-ready-addresses=true]
  # 137: killed. 143: stopped by a signal. 193: another cause that a new pod may cure. All other codes are final.
  policies:
  - {event: PodEvicted, action: RestartPod}
  - {exitCode: 137, action: RestartPod}
  - {exitCode: 143, action: RestartPod}
  - {exitCode: 193, action: RestartPod}
  maxRetry: 100  # each replaced pod counts
  tasks:
  - name: master
    replicas: 1
    template: &pod
      spec:
        restartPolicy: Never
        automountServiceAccountToken: false
        securityContext: {fsGroup: 1000}
        containers:
        - name: node
          image: ddlaunch-train:1
          command:
          - ddlaunch
          - --nproc-per-node=1  # with GPUs: gpu
          - --rdzv-id=volcano
          - train.py
          - --checkpoint=/checkpoints/model.pt
          resources:
            requests: {cpu: "1", memory: 1Gi}
            # limits: {nvidia.com/gpu: 8}
          volumeMounts:
          - {name: checkpoints, mountPath: /checkpoints}
          - {name: shm, mountPath: /dev/shm}
        volumes:
        - name: checkpoints
          persistentVolumeClaim: {claimName: volcano}
        - name: shm
          emptyDir: {medium: Memory}
  - name: worker
    replicas: 3
    template: *pod
