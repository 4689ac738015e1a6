{{- /*
_standby.tpl: what the `standby` values add to the members' pods, and which combinations of them are refused.

An upgrade with --reuse-values takes the defaults of the previous chart, which may not have `standby`.
*/ -}}
{{- define "standbyChecks" -}}
{{- $standby := .Values.standby | default dict }}
{{- if not $standby.endpoints }}
{{- range $key, $value := $standby }}
{{- if $value }}{{ fail (printf "standby.%s needs standby.endpoints" $key) }}{{ end }}
{{- end }}
{{- else }}
{{- /* A release that was restored earlier may get a source, for `martlet demote`. */}}
{{- if and .Release.IsInstall (.Values.restore | default dict).from }}
{{- fail "restore.from creates a writable cluster, and a standby starts empty: set either it or standby.endpoints" }}
{{- end }}
{{- range $standby.endpoints }}
{{- if and (hasPrefix "http://" .) (or $standby.caSecret $standby.certSecret) }}
{{- fail (printf "standby.caSecret and standby.certSecret need https:// endpoints, not %s" .) }}
{{- end }}
{{- end }}
{{- $replacements := dict "OF" "endpoints" "CACERT" "caSecret" "CERT" "certSecret" "KEY" "certSecret"
      "USER" "userSecret" "PASSWORD" "userSecret" "DISCOVER_MEMBERS" "discoverMembers" }}
{{- range $suffix, $key := $replacements }}
{{- if hasKey ($.Values.settings | default dict) (print "ETCD_MARTLET_STANDBY_" $suffix) }}
{{- fail (printf "remove settings.ETCD_MARTLET_STANDBY_%s, and use standby.%s" $suffix $key) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "standbyVariables" -}}
- {name: ETCD_MARTLET_STANDBY_OF, value: {{ join "," .endpoints | quote }}}
{{- if .discoverMembers }}
- {name: ETCD_MARTLET_STANDBY_DISCOVER_MEMBERS, value: "true"}
{{- end }}
{{- if .caSecret }}
- {name: ETCD_MARTLET_STANDBY_CACERT, value: /source-ca/ca.crt}
{{- end }}
{{- if .certSecret }}
- {name: ETCD_MARTLET_STANDBY_CERT, value: /source-cert/tls.crt}
- {name: ETCD_MARTLET_STANDBY_KEY, value: /source-cert/tls.key}
{{- end }}
{{- with .userSecret }}
- name: ETCD_MARTLET_STANDBY_USER
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}
- name: ETCD_MARTLET_STANDBY_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}
{{- end }}
{{- end }}
