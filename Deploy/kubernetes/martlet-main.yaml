# martlet-main.yaml: a member of the cluster that takes over from kubeadm's etcd, a static pod for
# /etc/kubernetes/manifests on each control plane node. Documentation/migrate/Kubeadm.md has the steps.
# Belongs here: a standby that is to be promoted. Never here: one that only adds backups (standby.yaml).
#
# Replace the words between @ signs: the node's name, its IPv4 address, and those of all control plane nodes.
apiVersion: v1
kind: Pod
metadata:
  name: martlet-main
  namespace: kube-system
  labels: {app.kubernetes.io/name: martlet-main}
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext: {seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: martlet
      image: localhost/martlet:current
      imagePullPolicy: IfNotPresent
      securityContext:
        # Only root can read kubeadm's keys.
        runAsUser: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
        - {name: ETCD_NAME, value: "@NODE@"}
        - {name: ETCD_DATA_DIR, value: /var/lib/martlet/default}
        - {name: ETCD_MARTLET_MEMBERS, value: "@MEMBERS@"}
        # As kubeadm sets it for etcd.
        - {name: ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL, value: 5s}
        # These five settings stay after the promotion, for a rollback.
        - {name: ETCD_MARTLET_STANDBY_OF, value: "https://127.0.0.1:2379"}
        - {name: ETCD_MARTLET_STANDBY_DISCOVER_MEMBERS, value: "true"}
        - {name: ETCD_MARTLET_STANDBY_CACERT, value: /pki/ca.crt}
        - {name: ETCD_MARTLET_STANDBY_CERT, value: /pki/healthcheck-client.crt}
        - {name: ETCD_MARTLET_STANDBY_KEY, value: /pki/healthcheck-client.key}
        # Less than the defaults of 7 days and 24 files, because the backups may share a disk with etcd.
        - {name: ETCD_MARTLET_BACKUP_DIR, value: /backups}
        - {name: ETCD_MARTLET_BACKUP_FROM, value: member}
        - {name: ETCD_MARTLET_BACKUP_CONTINUOUS, value: "true"}
        - {name: ETCD_MARTLET_BACKUP_RETENTION, value: 24h}
        - {name: ETCD_MARTLET_BACKUP_KEEP, value: "2"}
        # The client and peer ports accept the same certificates as etcd's.
        - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://127.0.0.1:12379,https://@ADDRESS@:12379"}
        - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://@ADDRESS@:12379"}
        - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
        - {name: ETCD_CERT_FILE, value: /pki/server.crt}
        - {name: ETCD_KEY_FILE, value: /pki/server.key}
        - {name: ETCD_TRUSTED_CA_FILE, value: /pki/ca.crt}
        # kubeadm gives etcd no revocation list. If you have added one, set ETCD_CLIENT_CRL_FILE instead.
        - {name: ETCD_MARTLET_STANDBY_CLIENTS, value: all}
        - {name: ETCD_LISTEN_PEER_URLS, value: "https://@ADDRESS@:12380"}
        - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://@ADDRESS@:12380"}
        - {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
        - {name: ETCD_PEER_CERT_FILE, value: /pki/peer.crt}
        - {name: ETCD_PEER_KEY_FILE, value: /pki/peer.key}
        - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /pki/ca.crt}
        - {name: ETCD_LISTEN_METRICS_URLS, value: "http://127.0.0.1:12381"}
        # For `martlet` and `etcdctl` in the pod.
        - {name: ETCD_MARTLET_ADMINISTRATOR, value: kube-etcd-healthcheck-client}
        - {name: ETCDCTL_ENDPOINTS, value: "https://127.0.0.1:12379"}
        - {name: ETCDCTL_CACERT, value: /pki/ca.crt}
        - {name: ETCDCTL_CERT, value: /pki/healthcheck-client.crt}
        - {name: ETCDCTL_KEY, value: /pki/healthcheck-client.key}
      # /livez depends on neither etcd nor the copy. /readyz fails during a copy, which restarts nothing.
      startupProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 12381}
        periodSeconds: 5
        timeoutSeconds: 15
        failureThreshold: 60
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 12381}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {host: 127.0.0.1, path: /readyz, port: 12381}
        periodSeconds: 5
        timeoutSeconds: 15
      # Without a limit, Martlet uses at most half of the node's memory.
      resources: {requests: {cpu: 100m, memory: 256Mi}}
      volumeMounts:
        - {name: data, mountPath: /var/lib/martlet}
        - {name: backups, mountPath: /backups}
        # For the plans of `martlet undo`, and for replaying an archive.
        - {name: scratch, mountPath: /var/tmp}
        # Single files, because their directory also has the CA's key.
        - {name: ca, mountPath: /pki/ca.crt, readOnly: true}
        - {name: server-cert, mountPath: /pki/server.crt, readOnly: true}
        - {name: server-key, mountPath: /pki/server.key, readOnly: true}
        - {name: peer-cert, mountPath: /pki/peer.crt, readOnly: true}
        - {name: peer-key, mountPath: /pki/peer.key, readOnly: true}
        - {name: client-cert, mountPath: /pki/healthcheck-client.crt, readOnly: true}
        - {name: client-key, mountPath: /pki/healthcheck-client.key, readOnly: true}
  volumes:
    - {name: data, hostPath: {path: /var/lib/martlet-main, type: DirectoryOrCreate}}
    - {name: backups, hostPath: {path: /var/backups/martlet-main, type: DirectoryOrCreate}}
    - {name: scratch, emptyDir: {}}
    - {name: ca, hostPath: {path: /etc/kubernetes/pki/etcd/ca.crt, type: File}}
    - {name: server-cert, hostPath: {path: /etc/kubernetes/pki/etcd/server.crt, type: File}}
    - {name: server-key, hostPath: {path: /etc/kubernetes/pki/etcd/server.key, type: File}}
    - {name: peer-cert, hostPath: {path: /etc/kubernetes/pki/etcd/peer.crt, type: File}}
    - {name: peer-key, hostPath: {path: /etc/kubernetes/pki/etcd/peer.key, type: File}}
    - {name: client-cert, hostPath: {path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File}}
    - {name: client-key, hostPath: {path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File}}
