apiVersion: v1
kind: ConfigMap
metadata: {{- include "borealis.metadata" (list . "settings") | nindent 2 }}
data:
  {{- $declared := dict "clusters" (.Values.clusters | default dict) "allowedNetworks" (.Values.allowedNetworks | default list) }}
  # Only checks.yaml reads this. The StatefulSet has the size in a canonical form, which cannot be compared with the value.
  storage.json: {{ toJson .Values.storage | quote }}
  settings.json: {{ merge $declared (include "borealis.startSettings" . | fromJson) | toJson | quote }}
