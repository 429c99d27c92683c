{{- with .Values.setup }}
{{- $setup := deepCopy . }}
{{- if and (kindIs "map" $setup) (kindIs "slice" $setup.schedules) }}
{{- /* Helm reads the key `on` without quotes as `true`. */}}
{{- range $schedule := $setup.schedules }}
{{- if and (kindIs "map" $schedule) (hasKey $schedule "true") }}
{{- $_ := unset (set $schedule "on" (get $schedule "true")) "true" }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $.Release.Name }}-setup
  labels: {{- include "ringload.labels" $ | nindent 4 }}
binaryData:
  # The bytes as they were given, so that messages have the lines of that file.
  cluster.yaml: {{ kindIs "string" . | ternary . (toYaml $setup) | b64enc }}
data:
  # It runs beside the first peer, because a peer without an access file takes a setup only from its own
  # host. It never ends: a container that has ended would take its peer out of the service.
  apply.sh: |
    file=$(dirname "$0")/cluster.yaml
    applied=
    trap 'exit 0' TERM
    while :; do
      if [ "${POD_NAME##*-}" = 0 ] && sum=$(cksum <"$file") && [ "$sum" != "$applied" ]; then
        ringload cluster apply "$file" && applied=$sum
      fi
      sleep 10 &
      wait
    done
{{- end }}
