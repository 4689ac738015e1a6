{{- /* _parts.tpl: what several objects share. */ -}}
{{- define "labels" -}}
app.kubernetes.io/name: martlet
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "secret" -}}
{{ .Values.tls.secret | default (printf "%s-tls" .Release.Name) }}
{{- end }}

{{- /*
"true" unless `bootstrap` or its old name `found` is false. An upgrade with --reuse-values takes the defaults of the
previous chart, which may not have `bootstrap`, so a missing `bootstrap` counts as true.
*/ -}}
{{- define "bootstrapEnabled" -}}
{{- if and .Values.found (ne (toString .Values.bootstrap) "false") }}true{{ end }}
{{- end }}

{{- /* A value as text. Helm reads the numbers of a file as floats, which would get an exponent. */ -}}
{{- define "text" -}}
{{ kindIs "float64" . | ternary (int64 .) . | toString }}
{{- end }}

{{- define "claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.class }}
storageClassName: {{ . }}
{{- end }}
resources: {requests: {storage: {{ .Values.storage.size }}}}
{{- end }}

{{- define "security" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "confined" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- /*
What the chart knows of the release as it runs, as JSON. `helm rollback` applies an old manifest unchanged, so nothing
that happens only once may follow from a manifest alone.

  live       Helm talks to a cluster. `helm template` does not, and gets plain manifests with `replicas` and a plain job.
  pending    The cluster has yet to be bootstrapped. Any evidence to the contrary, or any doubt, makes this false.
  restored   The release was installed with a restore. Its bootstrap job only scales it up, whatever later values say.
  job        The release's bootstrap job, if there is one.
  replicas   What the manifest says; empty if it leaves the field to the bootstrap job and to `kubectl scale`.
*/ -}}
{{- define "state" -}}
{{- $name := .Release.Name }}
{{- $namespace := .Release.Namespace }}
{{- $jobs := lookup "batch/v1" "Job" $namespace "" }}
{{- $set := lookup "apps/v1" "StatefulSet" $namespace $name }}
{{- $record := lookup "v1" "ConfigMap" $namespace (printf "%s-found" $name) }}
{{- $job := dict }}
{{- $succeeded := false }}
{{- range $jobs.items }}
{{- $isOurs := regexMatch (printf "^%s-found(-[0-9]+)?$" (regexQuoteMeta $name)) .metadata.name }}
{{- if and $isOurs (eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $name) (not .metadata.deletionTimestamp) }}
{{- $job = . }}
{{- $succeeded = or $succeeded (dig "status" "succeeded" 0 .) }}
{{- end }}
{{- end }}

{{- $pending := .Release.IsInstall }}
{{- if $pending }}
{{- else if or $succeeded (and (dig "status" "readyReplicas" 0 $set) (not (dig "data" "restored" "" $record))) }}
{{- else if $record }}
{{- $pending = and (dig "data" "requested" "" $record) (not (dig "data" "completed" "" $record)) }}
{{- else if $jobs }}
{{- /* A release of chart 0.1.0 whose job has not succeeded, or an installation that failed before its first Service. */}}
{{- $pending = or $job (not (or $set (lookup "v1" "Service" $namespace $name))) }}
{{- end }}
{{- $pending = and (not (empty (include "bootstrapEnabled" .))) (not (empty $pending)) }}

{{- /* Once a manifest has had `replicas`, leaving it out would reset it to 1. So would a new StatefulSet without a job. */}}
{{- $replicas := toString (int .Values.members) }}
{{- if $set }}
{{- $isFree := dig "metadata" "annotations" "martlet/replicas" "" $set }}
{{- $replicas = empty $isFree | ternary (toString (int $set.spec.replicas)) "" }}
{{- else if and $jobs $pending }}
{{- $replicas = "" }}
{{- end }}
{{- $restored := .Release.IsInstall | ternary (.Values.restore | default dict).from (dig "data" "restored" "" $record) }}
{{- dict "live" (not (empty $jobs)) "pending" $pending "restored" (not (empty $restored)) "job" $job "replicas" $replicas | toJson }}
{{- end }}
