# values.yaml: the chart's settings. Example: `helm install martlet Deploy/chart --set image=REGISTRY/martlet:VERSION`.
# Belongs here: settings that differ between installations. Never here: fixed parts of the manifests (templates/).

# Required. The image that `make image` builds, pushed to a registry that the cluster can pull from.
image: ""

# The number of initial members. Afterwards use `kubectl scale statefulset martlet --replicas=5`; `helm upgrade` and
# `helm rollback` keep that number.
members: 3

# Whether a job bootstraps the cluster. Under Helm it does so only once. With tools that apply the output of
# `helm template`, set this to false once the cluster is serving.
bootstrap: true
# The old name of `bootstrap`. The job is disabled if either is false.
found: true

tls:
  # The Secret with ca.crt, tls.crt and tls.key for the members. If empty, the chart generates a CA, this Secret, and
  # RELEASE-client-tls with a client certificate. All are valid for ten years.
  secret: ""

storage:
  size: 20Gi
  # The StorageClass. If empty, the cluster's default is used.
  class: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

# Pod anti-affinity: never schedule two members on the same node. Set to false to test on a single node.
apart: true

# Environment variables for martlet, such as ETCD_QUOTA_BACKEND_BYTES: "17179869184".
settings:
  ETCD_AUTO_COMPACTION_RETENTION: 1h
