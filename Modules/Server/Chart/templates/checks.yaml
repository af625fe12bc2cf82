{{- if or (gt (len .Release.Name) 30) (not (regexMatch "^[a-z](-?[a-z0-9])*$" .Release.Name)) }}
{{- fail "the name of the release must begin with a letter, and have at most 30 letters, digits and single hyphens" }}
{{- end }}
{{- if not (or .Values.backup.destination .Values.backup.claim) }}
{{- fail "set either backup.destination or backup.claim" }}
{{- end }}
{{- $installed := (lookup "v1" "ConfigMap" .Release.Namespace .Release.Name).data | default dict }}
{{- $settings := get $installed "settings.json" | default "{}" | fromJson }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if gt (sub (max .spec.replicas .status.replicas) $.Values.replicas) 1 }}
{{- fail "reduce replicas by one at a time, and wait until the pod is gone" }}
{{- end }}
{{- /* Only the pods know whether a claim still has backups once a destination has replaced it. */}}
{{- range .spec.template.spec.volumes }}
{{- $claim := dig "persistentVolumeClaim" "claimName" "" . }}
{{- $isReplaced := and (empty $.Values.backup.claim) (ne (get $settings "backup") "/backups/rds") }}
{{- if and $claim (ne $claim (toString $.Values.backup.claim)) (not $isReplaced) }}
{{- fail (printf "existing backups stay on the claim %s, so keep it as backup.claim; you can add backup.destination for new clusters" $claim) }}
{{- end }}
{{- end }}
{{- range $name, $value := get $installed "storage.json" | default "{}" | fromJson }}
{{- if ne $value (get $.Values.storage $name) }}
{{- fail (printf "Kubernetes cannot change storage.%s in a StatefulSet; set it to %q, or resize the claims, run `kubectl --namespace %s delete statefulset %s --cascade=orphan`, and upgrade again" $name $value $.Release.Namespace $.Release.Name) }}
{{- end }}
{{- end }}
{{- end }}
{{- range $name, $value := pick $settings "clusterDomain" "endpointNetwork" }}
{{- if ne $value (get $.Values $name) }}
{{- fail (printf "%s cannot be changed; set it to %s" $name $value) }}
{{- end }}
{{- end }}
{{- if and $settings (ne (get $settings "key") (.Values.key | default "")) }}
{{- with lookup "v1" "Secret" .Release.Namespace (printf "%s--keys" .Release.Name) }}
{{- if not (or (hasKey .data "history.json") (contains "--other-key" (toJson $.Values.options))) }}
{{- $former := get $settings "key" | default "file:/run/borealis-container/storage.key" }}
{{- fail (printf "the pods have not recorded their key, so they could not open the catalog with a new one; add --other-key=%s to options" $former) }}
{{- end }}
{{- end }}
{{- end }}
