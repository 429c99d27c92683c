{{- if (.Values.guests).enabled }}
{{- $guests := .Values.guests }}
{{- if not $guests.disks }}
{{- fail "guests.enabled needs guests.disks, the local disks of the nodes, such as [{ path: /mnt/nvme }]" }}
{{- end }}
{{- $name := printf "%s-guest" .Release.Name }}
{{- $sockets := include "ringload.localSockets" . }}
{{- $asked := list }}
{{- range $guests.nodeLabels }}
{{- $asked = append $asked (printf "--label=%s" .) }}
{{- end }}
{{- if (.Values.zones).enabled }}
{{- $asked = append $asked (printf "--zone=%s" .Values.zones.label) }}
{{- end }}
{{- $account := include "ringload.account" . }}
{{- $reader := include "ringload.nodeReader" . }}
{{- $priority := $guests.priorityClassName | default "system-node-critical" }}
# For clients on nodes with guests: the guest or peer of their own node, or else any.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-local
  labels: {{- include "ringload.labels" . | nindent 4 }}
spec:
  trafficDistribution: PreferSameNode
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    ringload/serves: reads
  ports:
    - { name: rest, port: 19999, targetPort: rest }
    - { name: s3, port: 29998, targetPort: s3 }
---
# For probes: the guest of their own node, or nobody.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-node
  labels: {{- include "ringload.labels" . | nindent 4 }}
spec:
  internalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: ringload-guest
    app.kubernetes.io/instance: {{ .Release.Name }}
  ports:
    - { name: rest, port: 19999, targetPort: rest }
    - { name: s3, port: 29998, targetPort: s3 }
{{- include "ringload.priorityQuota" (list . $name $priority) }}
{{- if $reader }}
{{- if ne $reader $account }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $reader }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
---
# Kubelet projects tokens only of the pod's own account. Kubernetes fills this Secret.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: {{ $reader }}-nodes
  labels: {{- include "ringload.labels" . | nindent 4 }}
  annotations:
    kubernetes.io/service-account.name: {{ $reader }}
{{- end }}
{{- $role := printf "%s-%s" .Release.Namespace $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
rules:
  - { apiGroups: [''], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }} }
subjects:
  - { kind: ServiceAccount, name: {{ $reader }}, namespace: {{ .Release.Namespace }} }
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ $name }}
  labels: &labels
    app.kubernetes.io/name: ringload-guest
    app.kubernetes.io/instance: {{ .Release.Name }}
spec:
  selector:
    matchLabels: *labels
  updateStrategy:
    rollingUpdate: { maxUnavailable: 10% }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: ringload-guest
        app.kubernetes.io/instance: {{ .Release.Name }}
        ringload/serves: reads
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/settings: {{ include "ringload.guestSettings" . | sha256sum }}
        {{- include "ringload.daemonAnnotations" $guests | nindent 8 }}
    spec:
      serviceAccountName: {{ $account }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "ringload.hostPathSecurity" . | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if ne $priority "none" }}
      priorityClassName: {{ $priority | quote }}
      {{- end }}
      nodeSelector: {{- merge (deepCopy ($guests.nodeSelector | default dict)) (dict "kubernetes.io/os" "linux") | toYaml | nindent 8 }}
      tolerations: {{- dig "tolerations" (list (dict "operator" "Exists")) $guests | toYaml | nindent 8 }}
      {{- with $guests.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $mounts := list }}
      {{- range $index, $_ := $guests.disks }}
      {{- $folder := printf "ringload/%s/%s" $.Release.Namespace $.Release.Name }}
      {{- $mounts = append $mounts (dict "name" (printf "disk-%d" $index) "mountPath" (include "ringload.guestDisk" $index) "subPath" $folder) }}
      {{- end }}
      {{- if $sockets }}
      {{- $mounts = append $mounts (dict "name" "local" "mountPath" "/run/ringload-local") }}
      {{- end }}
      initContainers:
        - name: directories
          command:
            - chown
            - {{ include "ringload.owner" . }}
            {{- range $mounts }}
            - {{ .mountPath }}
            {{- end }}
          {{- include "ringload.chown" . | nindent 10 }}
          volumeMounts: {{- toYaml $mounts | nindent 12 }}
        {{- if $asked }}
        # Only this container has a token for the API server.
        - name: node
          {{- include "ringload.tool" . | nindent 10 }}
          command: [sh, -c, 'ringload csi node-flags "$@" >/run/ringload-node/flags', sh]
          args: {{ concat (list "$(NODE_NAME)" "--account-dir=/run/ringload-account") $asked | toJson }}
          env:
            - name: NODE_NAME
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
          securityContext: {{- include "ringload.confined" . | nindent 12 }}
          volumeMounts:
            - { name: node, mountPath: /run/ringload-node }
            - { name: account, mountPath: /run/ringload-account }
        {{- end }}
      containers:
        - name: guest
          image: {{ include "ringload.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - tini
            - --
            - sh
            - -c
            - |
              {{- include "ringload.guestSettings" . | include "ringload.listen" | nindent 14 }}
              {{- if not (hasKey (include "ringload.guestSettings" . | fromYaml).cache "keepFreePercent") }}
              # Kubelet evicts pods when less than 15 % of its disk is free.
              export RINGLOAD_CACHE_KEEP_FREE_PERCENT="${RINGLOAD_CACHE_KEEP_FREE_PERCENT:-20}"
              {{- end }}
              {{- if (.Values.secrets).tls }}
              # A certificate cannot name the addresses of all pods, but it can name their domain.
              RINGLOAD_PEER_ADVERTISE_HOST=$(echo "$POD_IP" | tr -- .: --).{{ .Release.Namespace }}.pod.{{ .Values.clusterDomain }}
              {{- end }}
              exec ringload "$@"{{ if $asked }} $(cat /run/ringload-node/flags){{ end }}
            - ringload
          args: [serve, --config, /etc/ringload/ringload.yaml]
          env: {{- include "ringload.peerEnv" (list . "ringload.guestEnv") | nindent 12 }}
          {{- with (.Values.secrets).store }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
          {{- include "ringload.portsAndProbes" (list . $guests) | nindent 10 }}
          resources: {{- $guests.resources | default .Values.resources | toYaml | nindent 12 }}
          securityContext: {{- include "ringload.confined" . | nindent 12 }}
          volumeMounts: {{- toYaml $mounts | nindent 12 }}
            - { name: spool, mountPath: /var/spool/ringload }
            {{- include "ringload.configMounts" . | nindent 12 }}
            {{- if $asked }}
            - { name: node, mountPath: /run/ringload-node }
            {{- end }}
      volumes:
        {{- range $index, $disk := $guests.disks }}
        - name: disk-{{ $index }}
          hostPath: { path: {{ $disk.path | quote }}, type: Directory }
        {{- end }}
        {{- with $sockets }}
        - name: local
          hostPath: { path: {{ . }}, type: DirectoryOrCreate }
        {{- end }}
        {{- if $asked }}
        - name: node
          emptyDir: {}
        - name: account
          projected:
            sources:
              {{- if eq $reader $account }}
              - serviceAccountToken: { path: token }
              {{- else }}
              - secret: { name: {{ $reader }}-nodes, items: [{ key: token, path: token }] }
              {{- end }}
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
        {{- include "ringload.peerVolumes" (list . "guest.yaml") | nindent 8 }}
{{- end }}
