# values.yaml: what can be set, as by `helm install martlet Deploy/chart --set image=REGISTRY/martlet:VERSION`.
# Belongs here: what differs between places. Never here: what is the same everywhere (templates/).

# Has to be set: what `make image` makes, pushed to a registry that the cluster reaches.
image: ""

# The number of initial members. Afterwards use `kubectl scale statefulset martlet --replicas=5`; `helm upgrade` and
# `helm rollback` keep that number.
members: 3

# Whether a job bootstraps the cluster. Under Helm it does so only once. With tools that apply what `helm template`
# prints, set this to false once the cluster serves.
found: true

tls:
  # The Secret with ca.crt, tls.crt and tls.key for the members. Without a name the chart makes a CA, this Secret, and
  # RELEASE-client-tls with a certificate for clients; they are valid for ten years.
  secret: ""

storage:
  size: 20Gi
  # Without a name: the cluster's default.
  class: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

# Whether two members may never be on one machine. With false a cluster of one machine can try all this.
apart: true

# Variables of martlet, such as ETCD_QUOTA_BACKEND_BYTES: "17179869184".
settings:
  ETCD_AUTO_COMPACTION_RETENTION: 1h
