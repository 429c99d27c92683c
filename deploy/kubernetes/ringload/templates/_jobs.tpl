{{/*
The pod of a Job that runs one command against the cluster. It takes a dictionary:
  root, name, args
  peers   a list of host:port
  token   the name of a Secret, or empty
  waits   whether the command starts only when the first of the peers is ready
*/}}
{{- define "ringload.jobPod" -}}
{{- $values := .root.Values -}}
{{- $jobs := $values.jobs | default dict -}}
{{- $isSecure := eq (include "ringload.scheme" .root) "HTTPS" -}}
{{- $scheme := $isSecure | ternary "https://" "" -}}
metadata:
  labels:
    app.kubernetes.io/name: ringload-{{ .name }}
    app.kubernetes.io/instance: {{ .root.Release.Name }}
    {{- with $jobs.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations: {{- include "ringload.stayingAnnotations" (list .root $jobs.podAnnotations true) | nindent 4 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{- include "ringload.podSecurity" .root | nindent 4 }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $jobs.nodeSelector | default $values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $jobs.tolerations | default $values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $jobs.affinity }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if .waits }}
  initContainers:
    - name: cluster
      {{- include "ringload.jobContainer" .root | nindent 6 }}
      command: [sh, -c, 'until curl --fail --silent --noproxy "*" --insecure {{ $scheme }}{{ first .peers }}/readyz; do sleep 2; done']
  {{- end }}
  containers:
    - name: {{ .name }}
      {{- include "ringload.jobContainer" .root | nindent 6 }}
      args: {{ toJson .args }}
      env:
        - { name: RINGLOAD_PEER, value: '{{ $scheme }}{{ join (print "," $scheme) .peers }}' }
        {{- with .token }}
        - name: RINGLOAD_TOKEN
          valueFrom: { secretKeyRef: { name: {{ . }}, key: token } }
        {{- end }}
  {{- if $isSecure }}
        - { name: RINGLOAD_CA_FILE, value: /etc/ringload/tls/ca.crt }
      volumeMounts:
        - { name: tls, mountPath: /etc/ringload/tls }
  volumes:
    - name: tls
      secret:
        secretName: {{ ($values.secrets).tls }}
        items: [{ key: ca.crt, path: ca.crt }]
  {{- end }}
{{- end }}

{{- define "ringload.jobContainer" -}}
{{ include "ringload.tool" . }}
securityContext: {{- include "ringload.confined" . | nindent 2 }}
resources:
  {{- with (.Values.jobs).resources }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  requests: { cpu: 10m, memory: 64Mi }
  limits: { memory: 512Mi }
  {{- end }}
{{- end }}
