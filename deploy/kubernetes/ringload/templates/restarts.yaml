{{- /* Only an upgrade that restarts the peers for another image or other settings has this hook. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $token := include "ringload.tokenSecret" (list . "setupToken") }}
{{- /* This upgrade may be the one that draws the token. */}}
{{- $isDrawn := or (not $token) (lookup "v1" "Secret" .Release.Namespace $token) }}
{{- $staying := min (include "ringload.peerCount" .) (dig "spec" "replicas" 0 $running) }}
{{- if and $staying $isDrawn (not (include "ringload.lacksToken" (list . "setupToken"))) }}
{{- $pod := $running.spec.template }}
{{- $hasImage := eq (first $pod.spec.containers).image (include "ringload.image" .) }}
{{- $hasSettings := eq (dig "metadata" "annotations" "checksum/settings" "" $pod) (include "ringload.settings" . | sha256sum) }}
{{- if not (and $hasImage $hasSettings) }}
{{- $peers := include "ringload.addresses" (list . 0 (min $staying 3)) | splitList "," }}
{{- $args := list "cluster" "plan-restart" "--if-possible" }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-restarts
  labels:
    app.kubernetes.io/name: ringload-restarts
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: pre-upgrade
    # After the drain, which would end the plan.
    helm.sh/hook-weight: '1'
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template: {{- include "ringload.jobPod" (dict "root" . "name" "restarts" "args" $args "peers" $peers "token" $token) | nindent 4 }}
{{- end }}
{{- end }}
