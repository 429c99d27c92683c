# A job that trains on a published path. It loads nothing, so it changes nothing for other jobs. The program
# reads the keys below train/ at the S3 port, and stays on one snapshot.
# The Job's uid is its name, so each of its pods gets the same snapshot.
# The image needs the ringload command: install its wheel with pip.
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
      containers:
        - name: train
          image: registry.example/trainer:latest
          imagePullPolicy: IfNotPresent
          command:
            - ringload
            - run
            - --cluster
            - --job=$(JOB_UID)
            - --load=s3://datasets/train
            - --
            - python3
            - train.py
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          env:
            - name: JOB_UID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']" }
            - { name: RINGLOAD_PEER, value: 'ringload:19999' }
            - name: RINGLOAD_TOKEN
              valueFrom: { secretKeyRef: { name: ringload-trainer, key: token } }
            - { name: AWS_ENDPOINT_URL, value: 'http://ringload:29998' }
          envFrom:
            # AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, as `ringload access key` prints them.
            - secretRef: { name: ringload-trainer }
