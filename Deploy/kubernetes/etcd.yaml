# etcd.yaml: Martlet as kubeadm's etcd, a static pod for /etc/kubernetes/manifests on each control plane node.
# Belongs here: one member bound to its node. Never here: members that move between nodes (martlet.yaml).
#
# Replace MACHINE with the node's name, 10.0.0.1 with its address, and the image with the one from `make image`. The
# rest matches kubeadm's manifest and uses its certificates. etcd's data in /var/lib/etcd is migrated in place. On a
# node added by `kubeadm join`, keep the --initial-cluster line that kubeadm wrote.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  annotations: {kubeadm.kubernetes.io/etcd.advertise-client-urls: "https://10.0.0.1:2379"}
  labels: {component: etcd, tier: control-plane}
spec:
  hostNetwork: true
  priority: 2000001000
  priorityClassName: system-node-critical
  securityContext: {seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: etcd
      image: REGISTRY/martlet:VERSION
      # Only root can read kubeadm's keys.
      securityContext: {runAsUser: 0, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true}
      command:
        - etcd
        - --name=MACHINE
        - --data-dir=/var/lib/etcd
        - --initial-cluster=MACHINE=https://10.0.0.1:2380
        - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
        - --advertise-client-urls=https://10.0.0.1:2379
        - --listen-peer-urls=https://10.0.0.1:2380
        - --initial-advertise-peer-urls=https://10.0.0.1:2380
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --watch-progress-notify-interval=5s
        - --client-cert-auth=true
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
      startupProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 2381}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 24
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 2381}
        periodSeconds: 10
        timeoutSeconds: 15
        failureThreshold: 8
      readinessProbe:
        httpGet: {host: 127.0.0.1, path: /readyz, port: 2381}
        periodSeconds: 5
        timeoutSeconds: 15
      resources: {requests: {cpu: 100m, memory: 100Mi}}
      volumeMounts:
        - {name: data, mountPath: /var/lib/etcd}
        - {name: certificates, mountPath: /etc/kubernetes/pki/etcd}
        # For the plans of `martlet undo`, and for replaying an archive.
        - {name: scratch, mountPath: /var/tmp}
  volumes:
    - name: data
      hostPath: {path: /var/lib/etcd, type: DirectoryOrCreate}
    - name: certificates
      hostPath: {path: /etc/kubernetes/pki/etcd, type: DirectoryOrCreate}
    - name: scratch
      emptyDir: {}
