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

# Continuous backup. Its other variables, such as ETCD_MARTLET_BACKUP_RETENTION, go into `settings`.
backup:
  # s3://BUCKET/PREFIX. Give each cluster its own, and leave it empty for a test restore.
  s3: ""
  # A Secret whose keys become variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL.
  # With EKS Pod Identity, give a role to the service accounts RELEASE and RELEASE-restore instead.
  secret: ""
  # A Secret whose entry backup.key has a recovery key from `martlet backup keygen`. It encrypts the backups, and a
  # restore reads them with it.
  keySecret: ""

# Starts the cluster from existing data. The Job RELEASE-restore fills the first member's volume, and the other members
# copy from it. Only `helm install` does this, so the values may stay for upgrades, and a lost volume is never restored.
#
# - The installation is refused while a claim data-RELEASE-N exists, so remove these values before you reinstall.
# - Helm waits for the Job. Raise its --timeout of five minutes for a large database.
# - After a failure or a timeout, read `kubectl logs job/RELEASE-restore`. Then uninstall, delete that Job and the
#   claim data-RELEASE-0, and install again.
# - `helm template`, and so Argo CD, is refused, because its output may be applied again. Restore with `helm install`,
#   wait for all pods, and uninstall, which keeps the claims. Then apply manifests with bootstrap=false.
restore:
  # s3://BUCKET/PREFIX of a continuous backup, or a path on `claim`: a snapshot, a backup file or a backup directory.
  from: ""
  # A revision, or a time such as 2026-01-02T14:03:00Z, of a continuous backup. If empty, its newest state.
  to: ""
  # The PersistentVolumeClaim that has `from`. Stop the pod that uses it. Its contents stay as they are, but Kubernetes
  # gives the group 65532 access to its files.
  claim: ""
  # Runs `martlet import`, which keeps all revisions, instead of `martlet snapshot restore`. `from` may then be etcd's
  # data directory, which contains `member`: "/" for the top of the volume, or "data" with Bitnami's chart.
  import: false
  # Like backup.secret, which is the default.
  secret: ""
  # More flags of the command, such as --timeline=ID.
  flags: []

# Makes a new release a read-only standby of an etcd or Martlet cluster, its source. The pods are ready once they have
# copied it. Remove these values after `martlet promote`.
standby:
  # The source's client URLs, such as ["https://10.0.0.1:2379", "https://10.0.0.2:2379"].
  endpoints: []
  # Also use the client URLs in the source's member list. The pods must be able to reach them.
  discoverMembers: false
  # The Secret with the source's CA in ca.crt. If empty, the image's public CAs are trusted.
  caSecret: ""
  # The Secret with a client certificate for the source in tls.crt and tls.key. It may be the same Secret.
  certSecret: ""
  # The Secret with `username` and `password` of a user of the source with the role root.
  userSecret: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

# Pod anti-affinity: never schedule two members on the same node. Set to false to test on a single node.
apart: true

# Environment variables for martlet, such as ETCD_QUOTA_BACKEND_BYTES: "17179869184".
settings:
  ETCD_AUTO_COMPACTION_RETENTION: 1h
