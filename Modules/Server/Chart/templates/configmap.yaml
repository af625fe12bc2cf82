apiVersion: v1
kind: ConfigMap
metadata: {{- include "borealis.metadata" (list . "settings") | nindent 2 }}
data:
  {{- $declared := dict "clusters" (.Values.clusters | default dict) "allowedNetworks" (.Values.allowedNetworks | default list) }}
  settings.json: {{ merge $declared (include "borealis.startSettings" . | fromJson) | toJson | quote }}
