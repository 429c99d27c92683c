{{/* The role of callers without a token. */}}
{{- define "ringload.anonymousRole" -}}
{{ ((.Values.settings).access).anonymousRole | default "none" }}
{{- end }}

{{/* Not empty if the values give the peers an access file. */}}
{{- define "ringload.namesAccessFile" -}}
{{- if or (.Values.secrets).access ((.Values.settings).access).file }}true{{ end }}
{{- range .Values.extraEnv }}{{ if eq .name "RINGLOAD_ACCESS_FILE" }}true{{ end }}{{ end -}}
{{- end }}

{{/* Not empty if the running release has an access file, and the chart's Secret is there. */}}
{{- define "ringload.hasDrawn" -}}
{{- $config := dig "data" "ringload.yaml" "" (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name) | fromYaml -}}
{{- if and ($config.access).file (lookup "v1" "Secret" .Release.Namespace (printf "%s-access" .Release.Name)) }}true{{ end -}}
{{- end }}

{{/*
The name of the chart's own Secret with an access file. Empty: the values name a file, or make everybody an admin.
With a lower role for callers without a token, somebody still has to be the admin.
*/}}
{{- define "ringload.drawnSecret" -}}
{{- if not (include "ringload.namesAccessFile" .) -}}
{{- if or .Values.drawToken (ne (include "ringload.anonymousRole" .) "admin") (include "ringload.hasDrawn" .) -}}
{{ .Release.Name }}-access
{{- end -}}
{{- end -}}
{{- end }}

{{/* The Secret whose access file the peers mount. Empty: there is none. */}}
{{- define "ringload.accessSecret" -}}
{{ (.Values.secrets).access | default (include "ringload.drawnSecret" .) }}
{{- end }}

{{/* The Secret with the token of the chart's commands: the root, and `loadToken` or `setupToken`. Empty: there is none. */}}
{{- define "ringload.tokenSecret" -}}
{{- $root := index . 0 -}}
{{- $name := get $root.Values (index . 1) -}}
{{- if not $name -}}
{{- with include "ringload.drawnSecret" $root -}}
{{- $old := lookup "v1" "Secret" $root.Release.Namespace . -}}
{{- if or (not $old) ($old.data).token }}{{ $name = . }}{{ end -}}
{{- end -}}
{{- end -}}
{{ $name | default "" }}
{{- end }}

{{/* Not empty if the peers would refuse those commands. It takes the same list. */}}
{{- define "ringload.lacksToken" -}}
{{- $roles := eq (index . 1) "loadToken" | ternary (list "load" "admin") (list "admin") -}}
{{- if not (or (include "ringload.tokenSecret" .) (has (include "ringload.anonymousRole" (index . 0)) $roles)) }}true{{ end -}}
{{- end }}
