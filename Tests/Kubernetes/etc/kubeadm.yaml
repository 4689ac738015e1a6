# kubeadm.yaml: a control plane of local images, and a kubelet in Kubernetes' rootless mode.
# Belongs here: settings of kubeadm and the kubelet. Never here: the values between @ signs (node.sh).
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: @ADDRESS@}
nodeRegistration: {name: node, criSocket: "unix:///run/containerd/containerd.sock", taints: []}
skipPhases: [preflight, addon, show-join-command]
patches: {directory: /etc/patches}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: @KUBERNETES@
imageRepository: localhost
etcd: {local: {imageTag: @ETCD@}}
networking: {serviceSubnet: @SERVICES@}
controllerManager:
  extraArgs:
    - {name: flex-volume-plugin-dir, value: /var/lib/volume-plugins}
    # On a busy machine they would lose their leases and exit.
    - {name: leader-elect, value: "false"}
scheduler: {extraArgs: [{name: leader-elect, value: "false"}]}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true}
cgroupDriver: cgroupfs
clusterDNS: [@ADDRESS@]
oomScoreAdj: 0
failSwapOn: false
volumePluginDir: /var/lib/volume-plugins
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"}
