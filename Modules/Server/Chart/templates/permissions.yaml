{{- $account := dict "kind" "ServiceAccount" "name" .Release.Name "namespace" .Release.Namespace }}
{{- $global := printf "borealis:%s:%s" .Release.Namespace .Release.Name }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "borealis.metadata" (list . "machine") | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "borealis.metadata" (list . "machine") | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [services], verbs: [list, create, patch, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  # The pods mark the pod of a dead node as not ready.
  - apiGroups: [""]
    resources: [pods/status]
    verbs: [patch]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $.Release.Name }}-{{ . }}
      {{- end }}
  - {apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: [{{ .Release.Name | quote }}]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ .Release.Name | quote }}]}
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update, patch]
    resourceNames:
      - {{ .Release.Name }}--keys
      - {{ .Release.Name }}--api
      {{- range $name, $_ := .Values.clusters }}
      - {{ printf "%s-%s" $.Release.Name $name | quote }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "borealis.metadata" (list . "machine") | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name | quote }}}
subjects: [{{ toJson $account }}]
---
# A pod reads the zone of its node at its first start.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $global }}
  labels: {{ include "borealis.labels" (list . "machine") }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $global }}
  labels: {{ include "borealis.labels" (list . "machine") }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $global }}}
subjects: [{{ toJson $account }}]
