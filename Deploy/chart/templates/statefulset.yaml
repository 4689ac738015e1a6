{{- /* `kubectl scale` decides how many members there are, and upgrades and rollbacks keep that. */ -}}
{{- $state := include "state" . | fromJson }}
{{- $backup := .Values.backup | default dict }}
{{- $standby := .Values.standby | default dict }}
{{- include "standbyChecks" . }}
{{- $settings := .Values.settings | default dict | deepCopy }}
{{- with $backup.s3 }}
{{- $_ := set $settings "ETCD_MARTLET_BACKUP_S3" . }}
{{- $_ := set $settings "ETCD_MARTLET_BACKUP_CONTINUOUS" "true" }}
{{- end }}
{{- if $backup.keySecret }}
{{- $_ := set $settings "ETCD_MARTLET_BACKUP_KEY_FILE" "/backup-key/backup.key" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
  {{- if not $state.replicas }}
  annotations: {martlet/replicas: not managed by Helm}
  {{- end }}
spec:
  {{- with $state.replicas }}
  replicas: {{ . }}
  {{- end }}
  serviceName: {{ .Release.Name }}
  # No pod is ready until there is a quorum, so pods must start in parallel.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "labels" . | nindent 8 }}
    spec:
      serviceAccountName: {{ .Release.Name }}
      enableServiceLinks: false
      # A member that leaves the cluster waits until the others have replicated all its data.
      terminationGracePeriodSeconds: 120
      securityContext: {{- include "security" . | nindent 8 }}
      {{- if .Values.apart }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "labels" . | nindent 18 }}
      {{- end }}
      containers:
        - name: martlet
          image: {{ required "image is required: push the result of `make image` to a registry and pass --set image=REGISTRY/martlet:VERSION" .Values.image }}
          {{- with $backup.secret }}
          envFrom: [{secretRef: {name: {{ quote . }}}}]
          {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ETCD_NAME, value: $(POD)}
            - {name: ETCD_MARTLET_MEMBERS, value: {{ .Release.Name }}.$(NAMESPACE).svc}
            - {name: MARTLET_PEER_SERVICE, value: {{ .Release.Name }}.$(NAMESPACE).svc}
            - {name: ETCD_DATA_DIR, value: /var/lib/martlet/default}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:2379"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(POD).{{ .Release.Name }}.$(NAMESPACE).svc:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "https://0.0.0.0:2380"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://$(POD).{{ .Release.Name }}.$(NAMESPACE).svc:2380"}
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
            - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCD_CERT_FILE, value: /tls/tls.crt}
            - {name: ETCD_KEY_FILE, value: /tls/tls.key}
            - {name: ETCD_TRUSTED_CA_FILE, value: /tls/ca.crt}
            - {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCD_PEER_CERT_FILE, value: /tls/tls.crt}
            - {name: ETCD_PEER_KEY_FILE, value: /tls/tls.key}
            - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /tls/ca.crt}
            # For `kubectl exec martlet-0 -- etcdctl member list`.
            - {name: ETCDCTL_ENDPOINTS, value: "https://localhost:2379"}
            - {name: ETCDCTL_CACERT, value: /tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /tls/tls.key}
            {{- if $standby.endpoints }}
            {{- include "standbyVariables" $standby | nindent 12 }}
            {{- end }}
            {{- range $name, $value := $settings }}
            - {name: {{ $name }}, value: {{ include "text" $value | quote }}}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379, protocol: TCP}
            - {name: peer, containerPort: 2380, protocol: TCP}
            - {name: metrics, containerPort: 2381, protocol: TCP}
          lifecycle:
            preStop:
              exec: {command: [martlet, leave, --if-beyond]}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "confined" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/martlet}
            - {name: tls, mountPath: /tls, readOnly: true}
            # For the plans of `martlet undo`, and for replaying an archive.
            - {name: scratch, mountPath: /var/tmp}
            {{- if $backup.keySecret }}
            - {name: backup-key, mountPath: /backup-key, readOnly: true}
            {{- end }}
            {{- if $standby.caSecret }}
            - {name: source-ca, mountPath: /source-ca, readOnly: true}
            {{- end }}
            {{- if $standby.certSecret }}
            - {name: source-cert, mountPath: /source-cert, readOnly: true}
            {{- end }}
      volumes:
        - name: tls
          secret: {secretName: {{ include "secret" . }}, defaultMode: 0440}
        - name: scratch
          emptyDir: {}
        {{- with $backup.keySecret }}
        - name: backup-key
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: backup.key, path: backup.key}]}
        {{- end }}
        {{- with $standby.caSecret }}
        # Only the named keys are mounted, because the Secret may also have the CA's private key.
        - name: source-ca
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        {{- with $standby.certSecret }}
        - name: source-cert
          secret:
            secretName: {{ quote . }}
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "claim" . | nindent 8 }}
