# kube-proxy.yaml: kube-proxy as a plain process that leaves the machine's conntrack settings alone.
# Belongs here: kube-proxy's settings. Never here: the kubelet's (kubeadm.yaml).
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: /etc/kubernetes/admin.conf}
clusterCIDR: @PODS@
oomScoreAdj: 0
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
