{{- $sockets := include "ringload.localSockets" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-peers
  # New peers are ready when they have found the cluster together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "ringload.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ringload.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Changed settings restart the peers one by one; more replicas restart none.
        checksum/settings: {{ include "ringload.settings" . | sha256sum }}
        {{- with .Values.annotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ .Values.serviceAccountName }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "ringload.selector" . | nindent 14 }}
        {{- if (.Values.zones).enabled }}
        - maxSkew: 1
          topologyKey: {{ .Values.zones.label | quote }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "ringload.selector" . | nindent 14 }}
        {{- end }}
      {{- if $sockets }}
      initContainers:
        # Kubelet makes the directory as root's.
        - name: local-sockets
          image: {{ include "ringload.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [chown, '10001:10001', /run/ringload-local]
          resources:
            requests: { cpu: 10m, memory: 16Mi }
          securityContext:
            runAsNonRoot: false
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL], add: [CHOWN] }
          volumeMounts:
            - { name: local, mountPath: /run/ringload-local }
      {{- end }}
      containers:
        - name: peer
          image: {{ include "ringload.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- with .Values.peerLabels }}
          # All pods have one template, so each picks its labels by its number.
          command:
            - tini
            - --
            - sh
            - -c
            - |
              {{- range . }}
              case ${POD_NAME##*-} in {{ .peers | default (list "*") | join "|" }}) set -- "$@" --label {{ .label }};; esac
              {{- end }}
              exec ringload "$@"
            - ringload
          {{- end }}
          args: [serve, --config, /etc/ringload/ringload.yaml]
          env:
            - { name: TMPDIR, value: /var/spool/ringload }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: RINGLOAD_PEER_ADVERTISE_HOST
              value: $(POD_NAME).{{ include "ringload.peerDomain" . }}
            {{- if $sockets }}
            - { name: RINGLOAD_CACHE_LOCAL_SOCKET, value: '/run/ringload-local/$(POD_NAME)' }
            {{- end }}
            {{- if (.Values.zones).enabled }}
            - name: RINGLOAD_PEER_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ .Values.zones.label }}']" } }
            {{- end }}
          {{- with .Values.secrets.store }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          ports:
            - { name: rest, containerPort: 19999 }
            - { name: data, containerPort: 19998 }
            - { name: s3, containerPort: 29998 }
          readinessProbe:
            httpGet: { path: '/readyz?check=reads', port: rest, scheme: {{ include "ringload.scheme" . }} }
            periodSeconds: 5
          livenessProbe:
            httpGet: { path: /livez, port: rest, scheme: {{ include "ringload.scheme" . }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/ringload }
            - { name: spool, mountPath: /var/spool/ringload }
            - { name: config, mountPath: /etc/ringload/ringload.yaml, subPath: ringload.yaml }
            - { name: cluster, mountPath: /etc/ringload/cluster }
            {{- if $sockets }}
            - { name: local, mountPath: /run/ringload-local }
            {{- end }}
            {{- if .Values.secrets.access }}
            - { name: access, mountPath: /etc/ringload/access }
            {{- end }}
            {{- if .Values.secrets.tls }}
            - { name: tls, mountPath: /etc/ringload/tls }
            {{- end }}
        {{- if .Values.setup }}
        {{- $isSecure := eq (include "ringload.scheme" .) "HTTPS" }}
        - name: setup
          image: {{ include "ringload.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [sh, /etc/ringload/setup/apply.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if $isSecure }}
            - { name: RINGLOAD_PEER, value: 'https://$(POD_NAME).{{ include "ringload.peerDomain" . }}:19999' }
            - { name: RINGLOAD_CA_FILE, value: /etc/ringload/tls/ca.crt }
            {{- end }}
            {{- with .Values.setupToken }}
            - name: RINGLOAD_TOKEN
              valueFrom: { secretKeyRef: { name: {{ . }}, key: token } }
            {{- end }}
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: setup, mountPath: /etc/ringload/setup }
            {{- if $isSecure }}
            - { name: tls, mountPath: /etc/ringload/tls }
            {{- end }}
        {{- end }}
      volumes:
        {{- with $sockets }}
        - name: local
          hostPath: { path: {{ . }}, type: DirectoryOrCreate }
        {{- end }}
        {{- if .Values.setup }}
        - name: setup
          configMap: { name: {{ .Release.Name }}-setup }
        {{- end }}
        # For the files of web servers that ignore Range.
        - name: spool
          emptyDir: {}
        - name: config
          configMap: { name: {{ .Release.Name }} }
        - name: cluster
          secret: { secretName: {{ include "ringload.clusterSecret" . }}, defaultMode: 0440 }
        {{- with .Values.secrets.access }}
        - name: access
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
        {{- with .Values.secrets.tls }}
        - name: tls
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.sizeGiB }}Gi
