{{- $state := include "state" . | fromJson }}
{{- if $state.live }}
# The job bootstraps only while `requested` is set and `completed` is not. It sets `completed` itself, and Helm leaves
# that key alone.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-found
  labels: {{- include "labels" . | nindent 4 }}
data:
  requested: {{ $state.pending | ternary "true" "" | quote }}
  {{- if $state.restored }}
  restored: "true"
  {{- end }}
{{- if include "bootstrapEnabled" . }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-found
  labels: {{- include "labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}-found
  labels: {{- include "labels" . | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .Release.Name }}-found]
    verbs: [get{{ if $state.pending }}, patch{{ end }}]
  {{- if $state.pending }}
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ .Release.Name }}]
    verbs: [get]
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ .Release.Name }}]
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      {{- range $number := until (int .Values.members) }}
      - {{ $.Release.Name }}-{{ $number }}
      {{- end }}
    verbs: [get, delete]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}-found
  labels: {{- include "labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name }}-found}
subjects:
  - {kind: ServiceAccount, name: {{ .Release.Name }}-found, namespace: {{ .Release.Namespace }}}
{{- end }}
{{- end }}
