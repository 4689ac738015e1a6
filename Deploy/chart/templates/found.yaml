{{- $state := include "state" . | fromJson }}
{{- $inputs := list .Values.image (include "secret" .) .Values.members | toJson | sha256sum | trunc 16 }}
{{- $jobInputs := dig "metadata" "annotations" "martlet/inputs" "" $state.job }}
{{- $hasFailed := false }}
{{- range dig "status" "conditions" list $state.job }}
{{- $hasFailed = or $hasFailed (and (eq .type "Failed") (eq .status "True")) }}
{{- end }}
{{- $isUsable := and (eq $jobInputs $inputs) (not $hasFailed) }}
{{- /* A job of chart 0.1.0 has no such annotation, does not look at the ConfigMap, and is never kept. */}}
{{- if and (include "bootstrapEnabled" .) $jobInputs (not .Release.IsInstall) (or $isUsable (not $state.pending)) }}
# The job stays in every revision as it is, so that a rollback finds it and does not create it again.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $state.job.metadata.name }}
  labels: {{- include "labels" . | nindent 4 }}
  annotations: {martlet/inputs: {{ quote $jobInputs }}}
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet-found
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec: {{- toYaml $state.job.spec.template.spec | nindent 6 }}
{{- else if $state.pending }}
{{- $members := list }}
{{- range $number := until (int .Values.members) }}
{{- $members = append $members (printf "%s-%d.%s.$(NAMESPACE).svc:2380" $.Release.Name $number $.Release.Name) }}
{{- end }}
# Bootstraps the cluster, once. Members never bootstrap on their own; they only join.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-found{{ if not .Release.IsInstall }}-{{ .Release.Revision }}{{ end }}
  labels: {{- include "labels" . | nindent 4 }}
  {{- if $state.live }}
  annotations: {martlet/inputs: {{ quote $inputs }}}
  {{- end }}
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet-found
        app.kubernetes.io/instance: {{ .Release.Name }}
    spec:
      restartPolicy: OnFailure
      {{- if $state.live }}
      serviceAccountName: {{ .Release.Name }}-found
      {{- else }}
      automountServiceAccountToken: false
      {{- end }}
      enableServiceLinks: false
      securityContext: {{- include "security" . | nindent 8 }}
      containers:
        - name: found
          image: {{ .Values.image }}
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ETCD_PEER_CERT_FILE, value: /tls/tls.crt}
            - {name: ETCD_PEER_KEY_FILE, value: /tls/tls.key}
            - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /tls/ca.crt}
          {{- if $state.live }}
            - {name: MARTLET_PEER_SERVICE, value: {{ .Release.Name }}.$(NAMESPACE).svc}
            - {name: RELEASE, value: {{ quote .Release.Name }}}
            - {name: MEMBERS, value: {{ int .Values.members | quote }}}
          command: [sh, -c, {{ .Files.Get "bootstrap.sh" | quote }}, bootstrap]
          {{- end }}
          # `found` is the old name of `bootstrap`, and the only one that images of 0.5.0 accept.
          args:
            - found
            - --members={{ join "," $members }}
          securityContext: {{- include "confined" . | nindent 12 }}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: {{ include "secret" . }}, defaultMode: 0440}
{{- end }}
