{{- /* Refuses values that would render, and could not work. */ -}}
{{- $secrets := .Values.secrets | default dict }}
{{- $repository := .Values.image.repository }}
{{- /* A repository that ends with @sha256 takes the digest from image.tag. */}}
{{- if and (regexMatch "[:@][^/]*$" $repository) (not (hasSuffix "@sha256" $repository)) }}
{{- fail (printf "image.repository %s has a tag or a digest: put the tag into image.tag" $repository) }}
{{- end }}
{{- if and .Values.loads (include "ringload.lacksToken" (list . "loadToken")) }}
{{- fail "loads needs loadToken, a secret with a token of the role load, because the cluster has your own access file" }}
{{- end }}
{{- $peerCount := max .Values.replicas (include "ringload.peerCount" .) }}
{{- $known := .Files.Lines "names.txt" }}
{{- $names := list }}
{{- range .Values.loads }}
{{- if has .name $names }}
{{- fail (printf "loads has the name %v twice: each load needs its own" .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- $load := .name }}
{{- range toStrings .options }}
{{- if and (regexMatch "^--." .) (not (has (splitList "=" . | first) $known)) }}
{{- fail (printf "the load %v has the unknown option '%s': see 'ringload load --help', and write a value as --option=value" $load .) }}
{{- end }}
{{- end }}
{{- $copies := regexFind " --replicas[= ][0-9]+" (printf " %s" (join " " .options)) | regexFind "[0-9]+" | atoi }}
{{- if gt $copies $peerCount }}
{{- fail (printf "the load %v asks for %d copies, and replicas is %d: each copy needs a peer" .name $copies $peerCount) }}
{{- end }}
{{- end }}
{{- $expected := int ((.Values.settings).cluster).expect }}
{{- if gt $expected $peerCount }}
{{- fail (printf "settings.cluster.expect is %d, and replicas is %d: the cluster would never form" $expected $peerCount) }}
{{- end }}
{{- if and .Values.setup (include "ringload.lacksToken" (list . "setupToken")) }}
{{- fail "setup needs setupToken, a secret with the token of an admin, because the cluster has your own access file" }}
{{- end }}
{{- range $name, $settings := dict "settings" .Values.settings "guests.settings" (.Values.guests).settings }}
{{- range $section, $content := $settings }}
{{- if contains "." $section }}
{{- fail (printf "%s has the key %s: write it as { %s }" $name $section (replace "." ": { " $section | printf "%s: VALUE }")) }}
{{- end }}
{{- $keys := list $section }}
{{- if kindIs "map" $content }}
{{- $keys = list }}
{{- range keys $content }}{{ $keys = append $keys (printf "%s.%s" $section .) }}{{ end }}
{{- end }}
{{- range $keys }}
{{- if not (or (has . $known) (kindIs "invalid" $content)) }}
{{- fail (printf "%s.%s is no setting of a configuration file: docs/reference/configuration.md lists them" $name .) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $key, $port := dict "peer.restPort" 19999 "s3.port" 29998 }}
{{- $given := get (get ($settings | default dict) (splitList "." $key | first) | default dict) (splitList "." $key | last) }}
{{- if not (has (toString $given) (list "" (toString $port))) }}
{{- fail (printf "%s.%s must stay %d, which the Services and probes of the chart use" $name $key $port) }}
{{- end }}
{{- end }}
{{- if regexMatch "^(localhost|127\\..*|::1)$" (toString (($settings).peer).host) }}
{{- fail (printf "%s.peer.host is a loopback address, which neither probes nor other peers can reach: leave it out" $name) }}
{{- end }}
{{- if and (($settings).tls).required (not (or $secrets.tls (($settings).tls).certFile (($.Values.settings).tls).certFile)) }}
{{- fail (printf "%s.tls.required needs secrets.tls" $name) }}
{{- end }}
{{- range $key := list "sendfile" "directIo" "localSocket" }}
{{- if kindIs "bool" (get (($settings).cache | default dict) $key) }}
{{- fail (printf "%s.cache.%s is true or false, as Helm reads the words on and off: write 'off' in quotes" $name $key) }}
{{- end }}
{{- end }}
{{- end }}
{{- $all := dict "resources" .Values.resources "jobs.resources" (.Values.jobs).resources "guests.resources" (.Values.guests).resources "csi.resources" (.Values.csi).resources }}
{{- range $name, $resources := $all }}
{{- range $side := list "requests" "limits" }}
{{- range $kind, $amount := get ($resources | default dict) $side | default dict }}
{{- if and $amount (not (regexMatch "^[0-9.]+([eE][-+]?[0-9]+|[numkMGTPE]|[KMGTPE]i)?$" (toString $amount))) }}
{{- fail (printf "%s.%s.%s is %v, which is no quantity of Kubernetes, such as 4Gi or 500m" $name $side $kind $amount) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $kind, $limit := ($resources).limits }}
{{- $request := get (($resources).requests | default dict) $kind }}
{{- $most := include "ringload.quantity" $limit | float64 }}
{{- if and $most (gt (include "ringload.quantity" $request | float64) $most) }}
{{- fail (printf "%s.requests.%s is %v, which is above %s.limits.%s of %v: raise the limit too" $name $kind $request $name $kind $limit) }}
{{- end }}
{{- end }}
{{- end }}
