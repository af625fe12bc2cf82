{{- if or (gt (len .Release.Name) 30) (not (regexMatch "^[a-z](-?[a-z0-9])*$" .Release.Name)) }}
{{- fail "the name of the release must begin with a letter, and have at most 30 letters, digits and single hyphens" }}
{{- end }}
{{- if eq (empty .Values.backup.destination) (empty .Values.backup.claim) }}
{{- fail "set either backup.destination or backup.claim" }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if gt (sub (max .spec.replicas .status.replicas) $.Values.replicas) 1 }}
{{- fail "reduce replicas by one at a time, and wait until the pod is gone" }}
{{- end }}
{{- end }}
{{- with lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- range $name, $value := pick (dig "data" "settings.json" "{}" . | fromJson) "clusterDomain" "endpointNetwork" }}
{{- if ne $value (get $.Values $name) }}
{{- fail (printf "%s cannot be changed; set it to %s" $name $value) }}
{{- end }}
{{- end }}
{{- end }}
