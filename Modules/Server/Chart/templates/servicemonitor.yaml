{{- if .Values.serviceMonitor.enabled }}
{{- $host := printf "%s.%s.svc" .Release.Name .Release.Namespace }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "borealis.labels" (list . "api") | fromJson) .Values.serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{ include "borealis.labels" (list . "api") }}
  endpoints:
    - port: api
      scheme: https
      authorization:
        credentials: {name: {{ .Release.Name }}--api, key: metrics-token}
      tlsConfig:
        serverName: {{ $host }}
        ca:
          secret: {name: {{ .Release.Name }}--api, key: ca.crt}
      # Every pod returns the metrics of all clusters. Prometheus merges targets with the same address and labels.
      relabelings:
        - {action: replace, targetLabel: __address__, replacement: "{{ $host }}:7480"}
        - {action: replace, targetLabel: job, replacement: borealis-service}
        - {action: labeldrop, regex: pod}
{{- end }}
