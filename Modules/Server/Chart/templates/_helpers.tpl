{{/* The labels of a component, for the arguments (list $ COMPONENT). The entry point uses the same ones. */}}
{{- define "borealis.labels" -}}
{{- dict "app.kubernetes.io/name" "borealis" "app.kubernetes.io/instance" (first .).Release.Name "app.kubernetes.io/component" (last .) | toJson -}}
{{- end -}}

{{/* The metadata of an object that has the name of the release, for the same arguments. */}}
{{- define "borealis.metadata" -}}
name: {{ (first .).Release.Name | quote }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{ include "borealis.labels" . }}
{{- end -}}

{{/* The settings that a pod reads only at its start. */}}
{{- define "borealis.startSettings" -}}
{{- $derived := dict "backup" (.Values.backup.destination | default "/backups/rds") "zoneLabel" .Values.zones.label -}}
{{- merge $derived (pick .Values "key" "clusterDomain" "endpointNetwork") | toJson -}}
{{- end -}}
