{{- /* Only an upgrade that removes peers has this hook. Helm changes nothing before the hook has ended. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $from := include "ringload.peerCount" . | int }}
{{- $to := int (dig "spec" "replicas" 0 $running) }}
{{- $mayDrain := not (include "ringload.lacksToken" (list . "setupToken")) }}
{{- if and (gt $to $from) (not $mayDrain) }}
{{- /* A peer that was removed by hand is not ready. */}}
{{- range untilStep $from $to 1 }}
{{- $pod := printf "%s-%d" $.Release.Name . }}
{{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "replicas=%d has to drain %s, which needs setupToken, a secret with the token of an admin, because the cluster has your own access file" $from $pod) }}
{{- end }}
{{- end }}
{{- end }}
{{- else if gt $to $from }}
{{- $staying := include "ringload.addresses" (list . 0 (min $from 3)) | splitList "," }}
{{- $args := include "ringload.addresses" (list . $from $to) | splitList "," | concat (list "cluster" "drain") }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-drain
  labels:
    app.kubernetes.io/name: ringload-drain
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template: {{- include "ringload.jobPod" (dict "root" . "name" "drain" "args" $args "peers" $staying "token" (include "ringload.tokenSecret" (list . "setupToken"))) | nindent 4 }}
{{- end }}
