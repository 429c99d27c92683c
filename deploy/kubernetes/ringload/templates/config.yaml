{{- $settings := include "ringload.settings" . | fromYaml }}
{{- $join := include "ringload.addresses" (list . 0 .Values.replicas) | splitList "," }}
{{- $found := dict "peer" (dict "join" $join) "cluster" (dict "expect" (int .Values.replicas)) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
  {{- with include "ringload.appliedReplicas" . }}
  annotations:
    ringload/previous-replicas: {{ quote . }}
  {{- end }}
data:
  ringload.yaml: |
    {{- mergeOverwrite $found $settings | toYaml | nindent 4 }}
  {{- if (.Values.guests).enabled }}
  guest.yaml: |
    {{- mergeOverwrite (dict "peer" (dict "join" $join)) (include "ringload.guestSettings" . | fromYaml) | toYaml | nindent 4 }}
  {{- end }}
{{- if not (.Values.secrets).cluster }}
{{- $name := include "ringload.clusterSecret" . }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "ringload.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false
{{- if or (not $old) $old.immutable }}
# `helm template` draws another secret each time, which would lock out every peer that restarts.
immutable: true
{{- end }}
data:
  secret: {{ ($old.data).secret | default (randAlphaNum 48 | b64enc) }}
{{- end }}
