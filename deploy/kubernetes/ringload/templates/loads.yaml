{{- $peers := list (printf "%s:19999" .Release.Name) }}
{{- range .Values.loads }}
{{- $args := concat (list "load" .path) (toStrings .options) }}
{{- $pod := include "ringload.jobPod" (dict "root" $ "name" "load" "args" $args "peers" $peers "token" (include "ringload.tokenSecret" (list $ "loadToken")) "waits" true) }}
---
# Ends when all of the path is cached, and fails if some of it could not be loaded. The pod of a Job
# cannot be changed, so a Job with another pod has another name.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $.Release.Name }}-load-{{ .name }}-{{ list (fromYaml $pod) $.Values.settings | toJson | sha256sum | trunc 8 }}
  labels:
    app.kubernetes.io/name: ringload-load
    app.kubernetes.io/instance: {{ $.Release.Name }}
spec:
  backoffLimit: 3
  template: {{- $pod | nindent 4 }}
{{- end }}
