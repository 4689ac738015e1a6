# etcd.yaml: probes for the control plane's etcd. conda-forge has 3.4, which lacks /livez and /readyz.
# Belongs here: changes to that static pod. Never here: other settings of kubeadm (kubeadm.yaml).
spec:
  containers:
    - name: etcd
      startupProbe: {httpGet: {path: /health}}
      livenessProbe: {httpGet: {path: /health}}
      readinessProbe: {httpGet: {path: /health}}
