# standby.yaml: a read-only standby of kubeadm's etcd, a static pod for /etc/kubernetes/manifests on one control plane
# node. It needs no changes; Documentation/operate/StandbyOnKubernetes.md says how to give the image its local tag.
# Belongs here: a standby beside etcd. Never here: Martlet in place of etcd (etcd.yaml).
apiVersion: v1
kind: Pod
metadata:
  name: martlet-standby
  namespace: kube-system
  labels: {app.kubernetes.io/name: martlet-standby}
spec:
  hostNetwork: true
  # There is no priority class, so a node that is out of memory kills the standby before etcd.
  securityContext: {seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: martlet
      image: localhost/martlet:standby
      imagePullPolicy: IfNotPresent
      securityContext:
        # Only root can read kubeadm's keys.
        runAsUser: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
        - {name: ETCD_NAME, value: standby}
        - {name: ETCD_DATA_DIR, value: /var/lib/martlet/default}
        - {name: ETCD_MARTLET_STANDBY_OF, value: "https://127.0.0.1:2379"}
        - {name: ETCD_MARTLET_STANDBY_DISCOVER_MEMBERS, value: "true"}
        - {name: ETCD_MARTLET_STANDBY_CACERT, value: /pki/ca.crt}
        - {name: ETCD_MARTLET_STANDBY_CERT, value: /pki/healthcheck-client.crt}
        - {name: ETCD_MARTLET_STANDBY_KEY, value: /pki/healthcheck-client.key}
        # Less than the defaults of 7 days and 24 files, because the backups may share a disk with etcd.
        - {name: ETCD_MARTLET_BACKUP_DIR, value: /backups}
        - {name: ETCD_MARTLET_BACKUP_CONTINUOUS, value: "true"}
        - {name: ETCD_MARTLET_BACKUP_RETENTION, value: 24h}
        - {name: ETCD_MARTLET_BACKUP_KEEP, value: "2"}
        # The standby has every Secret, so its client and peer ports require a certificate from etcd's CA.
        - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://127.0.0.1:12379"}
        - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://127.0.0.1:12379"}
        - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
        - {name: ETCD_CERT_FILE, value: /pki/server.crt}
        - {name: ETCD_KEY_FILE, value: /pki/server.key}
        - {name: ETCD_TRUSTED_CA_FILE, value: /pki/ca.crt}
        # kubeadm gives etcd no revocation list. If you have added one, set ETCD_CLIENT_CRL_FILE instead.
        - {name: ETCD_MARTLET_STANDBY_CLIENTS, value: all}
        - {name: ETCD_LISTEN_PEER_URLS, value: "https://127.0.0.1:12380"}
        - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://127.0.0.1:12380"}
        - {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
        - {name: ETCD_PEER_CERT_FILE, value: /pki/server.crt}
        - {name: ETCD_PEER_KEY_FILE, value: /pki/server.key}
        - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /pki/ca.crt}
        - {name: ETCD_LISTEN_METRICS_URLS, value: "http://127.0.0.1:12381"}
        # For `martlet` and `etcdctl` in the pod.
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
      resources:
        requests: {cpu: 50m, memory: 256Mi}
        limits: {memory: 1Gi}
      volumeMounts:
        - {name: data, mountPath: /var/lib/martlet}
        - {name: backups, mountPath: /backups}
        # For the plans of `martlet undo`, and for replaying an archive.
        - {name: scratch, mountPath: /var/tmp}
        # Single files, because their directory also has the CA's key.
        - {name: ca, mountPath: /pki/ca.crt, readOnly: true}
        - {name: server-cert, mountPath: /pki/server.crt, readOnly: true}
        - {name: server-key, mountPath: /pki/server.key, readOnly: true}
        - {name: client-cert, mountPath: /pki/healthcheck-client.crt, readOnly: true}
        - {name: client-key, mountPath: /pki/healthcheck-client.key, readOnly: true}
  volumes:
    - {name: data, hostPath: {path: /var/lib/martlet-standby, type: DirectoryOrCreate}}
    - {name: backups, hostPath: {path: /var/backups/martlet-standby, type: DirectoryOrCreate}}
    - {name: scratch, emptyDir: {}}
    - {name: ca, hostPath: {path: /etc/kubernetes/pki/etcd/ca.crt, type: File}}
    - {name: server-cert, hostPath: {path: /etc/kubernetes/pki/etcd/server.crt, type: File}}
    - {name: server-key, hostPath: {path: /etc/kubernetes/pki/etcd/server.key, type: File}}
    - {name: client-cert, hostPath: {path: /etc/kubernetes/pki/etcd/healthcheck-client.crt, type: File}}
    - {name: client-key, hostPath: {path: /etc/kubernetes/pki/etcd/healthcheck-client.key, type: File}}
