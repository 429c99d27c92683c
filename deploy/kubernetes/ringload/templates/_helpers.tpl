{{- define "ringload.labels" -}}
{{ include "ringload.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "ringload.selector" -}}
app.kubernetes.io/name: ringload
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "ringload.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag }}
{{- end }}

{{- define "ringload.clusterSecret" -}}
{{ (.Values.secrets).cluster | default (printf "%s-cluster" .Release.Name) }}
{{- end }}

{{/* Domain of the pods' own names. */}}
{{- define "ringload.peerDomain" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* host:port of the peers with the numbers from the first one to below the second, with commas. */}}
{{- define "ringload.addresses" -}}
{{- $root := index . 0 -}}
{{- $all := list -}}
{{- range untilStep (int (index . 1)) (int (index . 2)) 1 -}}
{{- $all = append $all (printf "%s-%d.%s:19999" $root.Release.Name . (include "ringload.peerDomain" $root)) -}}
{{- end -}}
{{ join "," $all }}
{{- end }}

{{/* The configuration of all peers but for peer.join, which changes with the number of replicas. */}}
{{- define "ringload.settings" -}}
{{- $peer := dict "host" "0.0.0.0" "dataPort" 19998 "drainMs" "5s" -}}
{{- $cluster := dict "secretFile" "/etc/ringload/cluster/secret" -}}
{{- /* The limit is for classes whose volumes share the disk of the node, such as local-path. */ -}}
{{- $limit := printf "%dGiB" (sub (int .Values.storage.sizeGiB) 2) -}}
{{- $cache := dict "directories" (list (dict "path" "/var/lib/ringload/cache" "capacityBytes" "100%" "maxBytes" $limit)) -}}
{{- $all := dict "peer" $peer "cluster" $cluster "cache" $cache -}}
{{- if include "ringload.accessSecret" . -}}
{{- $_ := set $all "access" (dict "file" "/etc/ringload/access/access.yaml") -}}
{{- end -}}
{{- if (.Values.secrets).tls -}}
{{- $files := dict "certFile" "/etc/ringload/tls/tls.crt" "keyFile" "/etc/ringload/tls/tls.key" "caFile" "/etc/ringload/tls/ca.crt" -}}
{{- $_ := set $all "tls" $files -}}
{{- end -}}
{{- mergeOverwrite $all (deepCopy (.Values.settings | default dict)) | toYaml -}}
{{- end }}

{{/* HTTPS once the peers refuse everything else. */}}
{{- define "ringload.scheme" -}}
{{ if ((.Values.settings).tls).required }}HTTPS{{ else }}HTTP{{ end }}
{{- end }}

{{/* The configuration of the guests, likewise. */}}
{{- define "ringload.guestSettings" -}}
{{- $all := include "ringload.settings" . | fromYaml -}}
{{- $directories := list -}}
{{- range $index, $disk := .Values.guests.disks -}}
{{- $path := printf "%s/cache" (include "ringload.guestDisk" $index) -}}
{{- $directories = append $directories (dict "path" $path "capacityBytes" ($disk.size | default "80%")) -}}
{{- end -}}
{{- $_ := set $all.cache "directories" $directories -}}
{{- $_ := set (unset (unset $all.peer "labels") "zone") "guest" true -}}
{{- mergeOverwrite $all (deepCopy (.Values.guests.settings | default dict)) | toYaml -}}
{{- end }}

{{/* Where a guest has the disk with this index. The first one has the data directory too. */}}
{{- define "ringload.guestDisk" -}}
/var/lib/ringload{{ if . }}-{{ . }}{{ end }}
{{- end }}

{{/* The directory of a node in which peers and guests have their local sockets. Empty: there is none. */}}
{{- define "ringload.localSockets" -}}
{{- if and (.Values.csi).enabled (or (.Values.csi).localReads (.Values.guests).enabled) -}}
/run/ringload-local/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end -}}
{{- end }}

{{/* The service account of the peers. Clouds bind an identity to its name. */}}
{{- define "ringload.account" -}}
{{- $name := .Values.serviceAccountName | default "default" -}}
{{ if and (.Values.serviceAccount).create (eq $name "default") }}{{ .Release.Name }}{{ else }}{{ $name }}{{ end }}
{{- end }}

{{/*
The account that may read nodes for the guests. Empty: they need nothing of their node. It is never `default`,
which every pod of the namespace has.
*/}}
{{- define "ringload.nodeReader" -}}
{{- if or .Values.guests.nodeLabels (.Values.zones).enabled -}}
{{- $account := include "ringload.account" . -}}
{{ eq $account "default" | ternary (printf "%s-guest" .Release.Name) $account }}
{{- end -}}
{{- end }}

{{/*
GKE admits pods of a system class outside kube-system only with a quota for that class. This one limits nothing.
It takes the root, a name and the class.
*/}}
{{- define "ringload.priorityQuota" -}}
{{- if hasPrefix "system-" (index . 2) }}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: {{ index . 1 }}
  labels: {{- include "ringload.labels" (index . 0) | nindent 4 }}
spec:
  hard: { pods: 1G }
  scopeSelector:
    matchExpressions:
      - { scopeName: PriorityClass, operator: In, values: [{{ index . 2 | quote }}] }
{{- end }}
{{- end }}

{{/* A quantity of Kubernetes, such as 4Gi or 500m, as a number. 0 for any other text. */}}
{{- define "ringload.quantity" -}}
{{- $factors := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $unit := regexFind "[A-Za-z]+$" (toString .) -}}
{{- mulf (trimSuffix $unit (toString .) | float64) (get $factors $unit | default 0) -}}
{{- end }}
