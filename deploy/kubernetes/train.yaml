# A job that trains on loaded data: its init container ends when all of the path is cached. It loads
# the path only if the cluster does not have it, so it changes nothing for other jobs. The S3 port shows
# each new snapshot; to stay on one, read from a volume with `snapshot: current`.
# It meets the Pod Security level `restricted`.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
spec:
  backoffLimit: 2
  template:
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: data
          image: registry.example/ringload:latest
          imagePullPolicy: IfNotPresent
          args: [load, s3://datasets/train, --snapshot, --replicas=2, --if-missing]
          securityContext:
            # The user of the image.
            runAsUser: 10001
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          env:
            - { name: RINGLOAD_PEER, value: 'ringload:19999' }
            - name: RINGLOAD_TOKEN
              valueFrom: { secretKeyRef: { name: ringload-trainer, key: token } }
      containers:
        - name: train
          image: registry.example/trainer:latest
          imagePullPolicy: IfNotPresent
          command: [python3, train.py]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          env:
            - { name: AWS_ENDPOINT_URL, value: 'http://ringload:29998' }
          envFrom:
            # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, as `ringload access key` prints them.
            - secretRef: { name: ringload-trainer }
