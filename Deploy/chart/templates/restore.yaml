{{- /*
restore.yaml: fills the first member's volume before the StatefulSet exists.

These are pre-install hooks, which no upgrade and no rollback runs. The members' pods know nothing of the restore, so
one that loses its volume can only join. The claim is new, so there is no earlier cluster to compete with.
*/ -}}
{{- $state := include "state" . | fromJson }}
{{- $restore := .Values.restore | default dict }}
{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $selector := printf "app.kubernetes.io/instance=%s,app.kubernetes.io/name=martlet" $name }}
{{- $remedy := printf "To start again, uninstall the release if it exists, and DELETE ITS DATA with `kubectl -n %s delete job,pvc -l %s`" $namespace $selector }}

{{- /* Helm deletes the job when it succeeds. Otherwise it may still write to the volume, or have left it empty. */}}
{{- $job := lookup "batch/v1" "Job" $namespace (printf "%s-restore" $name) }}
{{- if and (eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $job) "martlet") (not (lookup "apps/v1" "StatefulSet" $namespace $name)) }}
{{- fail (printf "a restore failed or timed out: see `kubectl -n %s logs job/%s-restore`. %s" $namespace $name $remedy) }}
{{- end }}

{{- /* Without the job, its claim shows that an upgrade would bootstrap an empty cluster in place of the restore. */}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-0" $name) }}
{{- if and (not .Release.IsInstall) (dig "metadata" "annotations" "helm.sh/hook" "" $claim) $state.pending (not (lookup "v1" "ConfigMap" $namespace (printf "%s-found" $name))) }}
{{- fail (printf "a restore failed or timed out, or the claim is from an earlier release. To keep the data of an earlier release, uninstall, and install with bootstrap=false. %s" $remedy) }}
{{- end }}

{{- if not $restore.from }}
{{- range $key, $value := $restore }}
{{- if $value }}{{ fail (printf "restore.%s needs restore.from" $key) }}{{ end }}
{{- end }}
{{- else if not .Release.IsInstall }}
{{- if and $state.pending (not $state.restored) }}
{{- fail (printf "an upgrade never restores, and this release has no cluster yet. %s" $remedy) }}
{{- end }}
{{- else }}
{{- $isBucket := hasPrefix "s3://" $restore.from }}
{{- if eq $isBucket (not (empty $restore.claim)) }}
{{- fail "restore.from must be either s3://BUCKET/PREFIX, or a path on restore.claim" }}
{{- end }}
{{- if and $restore.import (or $isBucket $restore.to) }}
{{- fail "restore.import needs restore.claim, and takes no restore.to" }}
{{- end }}
{{- if not $state.live }}
{{- fail "a restore needs `helm install`: the output of `helm template` would restore whenever it is applied" }}
{{- end }}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" (regexQuoteMeta $name)) .metadata.name }}
{{- if eq .metadata.name (toString $restore.claim) }}
{{- fail (printf "this release would use its source %s as a member's volume: choose another release name" .metadata.name) }}
{{- end }}
{{- fail (printf "the claim %s may hold an earlier cluster. To keep its data, install with bootstrap=false and without the restore values, or restore under another release name. %s" .metadata.name $remedy) }}
{{- end }}
{{- end }}
# The StatefulSet adopts this claim by its name.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  labels: {{- include "labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "-1"
    # The default policy would delete an existing claim. With this one, Helm fails instead.
    helm.sh/hook-delete-policy: hook-failed
spec: {{- include "claim" . | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-restore
  labels: {{- include "labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels: {{- include "labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    # Even a completed pod would block the deletion of its claims.
    helm.sh/hook-delete-policy: hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet-restore
        app.kubernetes.io/instance: {{ $name }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ $name }}-restore
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "security" . | nindent 8 }}
      containers:
        - name: restore
          image: {{ .Values.image }}
          {{- with $restore.secret | default (.Values.backup | default dict).secret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          env:
            # `settings` may refer to these two, as in the members' pods.
            - {name: POD, value: {{ $name }}-0}
            - {name: NAMESPACE, value: {{ quote $namespace }}}
            - {name: ETCD_NAME, value: {{ $name }}-0}
            - {name: ETCD_DATA_DIR, value: /var/lib/martlet/default}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://{{ $name }}-0.{{ $name }}.{{ $namespace }}.svc:2380"}
            {{- with (.Values.backup | default dict).keySecret }}
            - name: MARTLET_RECOVERY_KEY
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: backup.key}}
            {{- end }}
            {{- range $variable, $value := .Values.settings }}
            - {name: {{ $variable }}, value: {{ include "text" $value | quote }}}
            {{- end }}
          args:
            {{- if $restore.import }}
            - import
            {{- else }}
            - snapshot
            - restore
            {{- end }}
            - {{ $isBucket | ternary $restore.from (clean (printf "/source/%s" $restore.from)) | quote }}
            {{- if not (has (toString $restore.to) (list "" "<nil>")) }}
            - {{ printf "--to=%s" (include "text" $restore.to) | quote }}
            {{- end }}
            {{- range $restore.flags }}
            - {{ quote . }}
            {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "confined" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/martlet}
            - {name: scratch, mountPath: /var/tmp}
            {{- if $restore.claim }}
            - {name: source, mountPath: /source, readOnly: true}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $name }}-0}
        - name: scratch
          emptyDir: {}
        {{- with $restore.claim }}
        # Not readOnly here, because the kubelet would then not apply fsGroup, and only their owner can read etcd's files.
        - name: source
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
{{- end }}
