{{- /*
Parts that several pods share. The defaults of values are here too, since `helm upgrade --reuse-values` does
not read those of a newer chart.
*/ -}}

{{/* A probe: its field, its defaults as YAML, and the values whose member of that name overrides them. */}}
{{- define "ringload.probe" -}}
{{- $field := index . 0 -}}
{{- $probe := index . 1 | fromYaml -}}
{{- $given := get (index . 2) $field | default dict | deepCopy -}}
{{- if dig "enabled" true $given -}}
{{- range list "exec" "httpGet" "tcpSocket" "grpc" -}}
{{- if and (hasKey $given .) (not (hasKey $probe .)) -}}
{{- $probe = omit $probe "exec" "httpGet" -}}
{{- end -}}
{{- end -}}
{{ dict $field (mergeOverwrite $probe (omit $given "enabled")) | toYaml }}
{{- end -}}
{{- end }}

{{/* The ports and probes of a peer or guest: the root, and the values of that kind of pod. */}}
{{- define "ringload.portsAndProbes" -}}
{{- $values := index . 1 -}}
{{- $get := printf "httpGet: { port: rest, scheme: %s, path: '%%s' }\ntimeoutSeconds: 5\n%%s" (include "ringload.scheme" (index . 0)) -}}
ports:
  - { name: rest, containerPort: 19999 }
  - { name: data, containerPort: 19998 }
  - { name: s3, containerPort: 29998 }
{{ include "ringload.probe" (list "startupProbe" (printf $get "/readyz?check=reads&synced=true" "periodSeconds: 2\nfailureThreshold: 900") $values) }}
{{ include "ringload.probe" (list "readinessProbe" (printf $get "/readyz?check=reads" "periodSeconds: 5") $values) }}
{{ include "ringload.probe" (list "livenessProbe" (printf $get "/livez" "periodSeconds: 10\nfailureThreshold: 6") $values) }}
{{- end }}

{{/*
A line of shell that makes a peer or guest with these settings listen in the family of its pod's address, at which
kubelet probes it. `::` serves both families, but cannot be opened on a node without IPv6.
*/}}
{{- define "ringload.listen" -}}
{{- if eq (fromYaml .).peer.host "0.0.0.0" -}}
case $POD_IP in *:*) export RINGLOAD_PEER_HOST="${RINGLOAD_PEER_HOST:-::}";; esac
{{- end -}}
{{- end }}

{{/* The variables that only a peer has. */}}
{{- define "ringload.memberEnv" -}}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: RINGLOAD_PEER_ADVERTISE_HOST
  value: $(POD_NAME).{{ include "ringload.peerDomain" . }}
# The settings peer.machine, peer.revision and peer.rejoinAfterRemoval.
- name: POD_MACHINE
  valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
- name: POD_REVISION
  valueFrom: { fieldRef: { fieldPath: "metadata.labels['controller-revision-hash']" } }
- name: POD_REJOINS_AFTER_REMOVAL
  value: {{ dig "peer" "rejoinAfterRemoval" true (.Values.settings | default dict) | quote }}
{{- if and (.Values.csi).localReads (include "ringload.localSockets" .) }}
- { name: RINGLOAD_CACHE_LOCAL_SOCKET, value: '/run/ringload-local/$(POD_NAME)' }
{{- end }}
{{- if (.Values.zones).enabled }}
- name: RINGLOAD_PEER_ZONE
  valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ .Values.zones.label }}']" } }
{{- end }}
{{- end }}

{{/* The variables that only a guest has. */}}
{{- define "ringload.guestEnv" -}}
- name: RINGLOAD_PEER_ADVERTISE_HOST
  valueFrom: { fieldRef: { fieldPath: status.podIP } }
{{- if include "ringload.localSockets" . }}
- { name: RINGLOAD_CACHE_LOCAL_SOCKET, value: /run/ringload-local/guest }
{{- end }}
{{- end }}

{{/*
All variables of a peer or guest: the root, and the template of those that only it has. The API server refuses a
name that is there twice, so only its last entry stays, and `extraEnv` replaces the variables of the chart.
*/}}
{{- define "ringload.peerEnv" -}}
{{- $root := index . 0 -}}
{{- $all := include (index . 1) $root | fromYamlArray -}}
{{- $all = append $all (dict "name" "TMPDIR" "value" "/var/spool/ringload") -}}
{{- $all = append $all (dict "name" "POD_IP" "valueFrom" (dict "fieldRef" (dict "fieldPath" "status.podIP"))) -}}
{{- $kept := list -}}
{{- $seen := dict -}}
{{- range concat $all ($root.Values.extraEnv | default list) | reverse -}}
{{- if not (hasKey $seen .name) }}{{ $kept = prepend $kept . }}{{ end -}}
{{- $_ := set $seen .name true -}}
{{- end -}}
{{ toYaml $kept }}
{{- end }}

{{/* The id of the user and of the group. Empty: the platform assigns them. */}}
{{- define "ringload.user" -}}
{{ if ne (toString .Values.user) "auto" }}{{ .Values.user | default 10001 | int64 }}{{ end }}
{{- end }}

{{/* The first argument of chown. */}}
{{- define "ringload.owner" -}}
{{- $id := include "ringload.user" . | required "user must be a number, not auto, with guests.enabled or csi.localReads, because it gets directories of the node" -}}
'{{ $id }}:{{ $id }}'
{{- end }}

{{/* What the level `restricted` demands of a pod, and of a container. */}}
{{- define "ringload.podSecurity" -}}
runAsNonRoot: true
{{- with include "ringload.user" . }}
runAsUser: {{ . }}
runAsGroup: {{ . }}
fsGroup: {{ . }}
{{- end }}
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* For a pod with directories of the node, which keep the node's SELinux labels. */}}
{{- define "ringload.hostPathSecurity" -}}
{{ include "ringload.podSecurity" . }}
{{- with .Values.seLinuxOptions }}
seLinuxOptions: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "ringload.confined" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/* For a container without the data volume. Only the image's user may enter the image's working directory. */}}
{{- define "ringload.tool" -}}
image: {{ include "ringload.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
workingDir: /
{{- end }}

{{/* For an init container that gives directories of the node to the peer. Kubelet makes them as root's. */}}
{{- define "ringload.chown" -}}
{{ include "ringload.tool" . }}
resources:
  requests: { cpu: 10m, memory: 16Mi }
securityContext:
  runAsNonRoot: false
  runAsUser: 0
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL], add: [CHOWN] }
{{- end }}

{{/* The cluster autoscaler would evict a pod of a DaemonSet together with the pods that use it. */}}
{{- define "ringload.daemonAnnotations" -}}
{{ mergeOverwrite (dict "cluster-autoscaler.kubernetes.io/enable-ds-eviction" "false") (.podAnnotations | default dict) | toYaml }}
{{- end }}

{{/*
Annotations that keep autoscalers from evicting a pod: the root, the pod's own, and whether Karpenter is told by
default. Its annotation also blocks the orderly drain of an expired node, whose pods are then deleted whatever
their disruption budget says. So peers lack it: their nodes tend to expire together.
*/}}
{{- define "ringload.stayingAnnotations" -}}
{{- $blocks := (index . 0).Values.blockEviction | default dict -}}
{{- $all := dict -}}
{{- if dig "karpenter" (index . 2) $blocks -}}
{{- $_ := set $all "karpenter.sh/do-not-disrupt" "true" -}}
{{- end -}}
{{- $_ := set $all "cluster-autoscaler.kubernetes.io/safe-to-evict" (dig "clusterAutoscaler" true $blocks | not | toString) -}}
{{ mergeOverwrite $all (index . 1 | default dict) | toYaml }}
{{- end }}

{{/*
The configuration, the Secrets and the extra volumes of a peer or guest. With a `subPath`, a container could fail
to restart after the ConfigMap has changed, as it does with the number of replicas.
*/}}
{{- define "ringload.configMounts" -}}
- { name: config, mountPath: /etc/ringload }
- { name: cluster, mountPath: /etc/ringload/cluster }
{{- if include "ringload.accessSecret" . }}
- { name: access, mountPath: /etc/ringload/access }
{{- end }}
{{- if (.Values.secrets).tls }}
- { name: tls, mountPath: /etc/ringload/tls }
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The root, and the key of the ConfigMap that has the configuration. */}}
{{- define "ringload.peerVolumes" -}}
{{- $key := index . 1 -}}
{{- with index . 0 -}}
# For the files of web servers that ignore Range.
- name: spool
  emptyDir: {}
- name: config
  configMap: { name: {{ .Release.Name }}, items: [{ key: {{ $key }}, path: ringload.yaml }] }
- name: cluster
  secret: { secretName: {{ include "ringload.clusterSecret" . }}, defaultMode: 0440 }
{{- with include "ringload.accessSecret" . }}
- name: access
  # The Secret may also have the token of an admin.
  secret: { secretName: {{ . }}, defaultMode: 0440, items: [{ key: access.yaml, path: access.yaml }] }
{{- end }}
{{- with (.Values.secrets).tls }}
- name: tls
  secret: { secretName: {{ . }}, defaultMode: 0440 }
{{- end }}
{{- range .Values.extraVolumes }}
{{- if regexMatch "^(data|spool|config|cluster|access|tls|local|setup|node|account|disk-[0-9]+)$" .name }}
{{- fail (printf "extraVolumes has the name %s, which a volume of the chart has: choose another one" .name) }}
{{- end }}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}
{{- end }}
