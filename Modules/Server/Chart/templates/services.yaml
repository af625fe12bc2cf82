apiVersion: v1
kind: Service
metadata: {{- include "borealis.metadata" (list . "api") | nindent 2 }}
spec:
  selector: {{ include "borealis.labels" (list . "machine") }}
  ports:
    - {name: api, port: 7480, targetPort: api}
---
# No endpoint can have this name, because an identifier cannot begin with a hyphen.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}--pods
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ include "borealis.labels" (list . "machine") }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "borealis.labels" (list . "machine") }}
  ports:
    - {name: machine, port: 7400}
