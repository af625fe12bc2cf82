apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "borealis.metadata" (list . "machine") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "borealis.labels" (list . "machine") }}
