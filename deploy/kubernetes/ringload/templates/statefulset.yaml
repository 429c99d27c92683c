{{- $sockets := and (.Values.csi).localReads (include "ringload.localSockets" .) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
  annotations:
    ringload/replicas: {{ int .Values.replicas | quote }}
spec:
  replicas: {{ include "ringload.peerCount" . }}
  serviceName: {{ .Release.Name }}-peers
  # New peers are ready when they have found the cluster together.
  podManagementPolicy: Parallel
  minReadySeconds: {{ hasKey .Values "minReadySeconds" | ternary .Values.minReadySeconds 30 }}
  selector:
    matchLabels: {{- include "ringload.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ringload.labels" . | nindent 8 }}
        ringload/serves: reads
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # Changed settings restart the peers one by one; more replicas restart none.
        checksum/settings: {{ include "ringload.settings" . | sha256sum }}
        {{- $own := mergeOverwrite dict (.Values.annotations | default dict) (.Values.podAnnotations | default dict) }}
        {{- include "ringload.stayingAnnotations" (list . $own false) | nindent 8 }}
    spec:
      serviceAccountName: {{ include "ringload.account" . }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext: {{- include (empty $sockets | ternary "ringload.podSecurity" "ringload.hostPathSecurity") . | nindent 8 }}
        fsGroupChangePolicy: OnRootMismatch
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $affinity := .Values.affinity | default dict | deepCopy }}
      {{- if .Values.onePeerPerNode }}
      {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "ringload.selector" . | fromYaml)) }}
      {{- $terms := append (dig "podAntiAffinity" $required list $affinity) $apart }}
      {{- $affinity = mergeOverwrite $affinity (dict "podAntiAffinity" (dict $required $terms)) }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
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
        - name: local-sockets
          command: [chown, {{ include "ringload.owner" . }}, /run/ringload-local]
          {{- include "ringload.chown" . | nindent 10 }}
          volumeMounts:
            - { name: local, mountPath: /run/ringload-local }
      {{- end }}
      containers:
        - name: peer
          image: {{ include "ringload.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - tini
            - --
            - sh
            - -c
            - |
              {{- include "ringload.settings" . | include "ringload.listen" | nindent 14 }}
              {{- /* All pods have one template, so each picks its labels by its number. */}}
              {{- range .Values.peerLabels }}
              case ${POD_NAME##*-} in {{ .peers | default (list "*") | join "|" }}) set -- "$@" --label {{ .label }};; esac
              {{- end }}
              exec ringload "$@"
            - ringload
          args: [serve, --config, /etc/ringload/ringload.yaml]
          env: {{- include "ringload.peerEnv" (list . "ringload.memberEnv") | nindent 12 }}
          {{- with (.Values.secrets).store }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          {{- include "ringload.portsAndProbes" (list . .Values) | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "ringload.confined" . | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/ringload }
            - { name: spool, mountPath: /var/spool/ringload }
            {{- include "ringload.configMounts" . | nindent 12 }}
            {{- if $sockets }}
            - { name: local, mountPath: /run/ringload-local }
            {{- end }}
        {{- if .Values.setup }}
        {{- $isSecure := eq (include "ringload.scheme" .) "HTTPS" }}
        - name: setup
          {{- include "ringload.tool" . | nindent 10 }}
          command: [sh, /etc/ringload/setup/apply.sh]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if $isSecure }}
            - { name: RINGLOAD_PEER, value: 'https://$(POD_NAME).{{ include "ringload.peerDomain" . }}:19999' }
            - { name: RINGLOAD_CA_FILE, value: /etc/ringload/tls/ca.crt }
            {{- end }}
            {{- with include "ringload.tokenSecret" (list . "setupToken") }}
            - name: RINGLOAD_TOKEN
              valueFrom: { secretKeyRef: { name: {{ . }}, key: token } }
            {{- end }}
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 256Mi }
          securityContext: {{- include "ringload.confined" . | nindent 12 }}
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
        {{- include "ringload.peerVolumes" (list . "ringload.yaml") | nindent 8 }}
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
{{- include "ringload.priorityQuota" (list . .Release.Name (.Values.priorityClassName | default "")) }}
