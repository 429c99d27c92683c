{{/*
The value of `replicas` that was last applied to the StatefulSet, which `kubectl scale` may have resized since.
Empty: there is no StatefulSet.

The chart of 0.9.0 notes that value only as the length of peer.join. An upgrade can replace that list and then fail
at the StatefulSet, so the ConfigMap carries the value on until the StatefulSet has its own note.
*/}}
{{- define "ringload.appliedReplicas" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name -}}
{{- $config := lookup "v1" "ConfigMap" $.Release.Namespace $.Release.Name -}}
{{- $joined := dig "data" "ringload.yaml" "" $config | fromYaml | dig "peer" "join" list | len -}}
{{- $carried := dig "metadata" "annotations" "ringload/previous-replicas" $joined $config -}}
{{- dig "metadata" "annotations" "ringload/replicas" $carried . -}}
{{- end -}}
{{- end }}

{{/* The number of peers after this install or upgrade. One that leaves `replicas` alone keeps the running number. */}}
{{- define "ringload.peerCount" -}}
{{- if eq (include "ringload.appliedReplicas" .) (int .Values.replicas | toString) -}}
{{ (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name).spec.replicas }}
{{- else -}}
{{ int .Values.replicas }}
{{- end -}}
{{- end }}
