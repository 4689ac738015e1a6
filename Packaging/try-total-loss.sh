# try-total-loss.sh: the trial of a cluster that loses all its hosts; try.sh reads it by `.`, after try-managed.sh.
# MinIO and a kube-apiserver run in the network of n1, which is no member. n2 to n4 are destroyed and made again.
# Belongs here: the manual's commands, with real programs around them. Never here: refusals (test_total_loss.py).
RUNBOOK=$(dirname "$0")/../Documentation/operate/Troubleshooting.md
ACCESS='export AWS_ACCESS_KEY_ID=martlet AWS_SECRET_ACCESS_KEY=bucket-secret AWS_ENDPOINT_URL=http://10.0.0.1:9000'
OUTSIDERS=()

start_outsider() { # PROGRAM ARGUMENT...
  nsenter -t "${HOSTS[n1]}" -n "$KUBE_BIN/$1" "${@:2}" >"$WORK/$1.log" 2>&1 &
  OUTSIDERS+=($!)
}

halt_outsiders() {
  [ ${#OUTSIDERS[@]} -gt 0 ] || return 0
  kill -9 "${OUTSIDERS[@]}"
  wait "${OUTSIDERS[@]}" 2>/dev/null || true
  OUTSIDERS=()
}

kube() {
  nsenter -t "${HOSTS[n1]}" -n "${CLEAN[@]}" "$KUBE_BIN/kubectl" --server=https://127.0.0.1:6443 --token=secret \
    --insecure-skip-tls-verify --cache-dir="$WORK/cache" --request-timeout=10s "$@"
}

eventually() { # COMMAND...
  local deadline=$((SECONDS + 180))
  until said=$("$@" 2>&1); do
    [ $SECONDS -lt $deadline ] || fail "$*: $said"
    sleep 1
  done
}

start_api_server() { # with the certificate in $WORK/shop
  openssl genrsa -out "$WORK/accounts.key" 2048 2>/dev/null
  echo secret,admin,admin,system:masters >"$WORK/tokens"
  start_outsider kube-apiserver --etcd-servers="$(echo https://10.0.0.{2,3,4}:2379 | tr ' ' ,)" \
    --etcd-cafile="$WORK/shop/ca.pem" --etcd-certfile="$WORK/shop/client.pem" --etcd-keyfile="$WORK/shop/client.key" \
    --cert-dir="$WORK/api" --advertise-address=10.0.0.1 --token-auth-file="$WORK/tokens" \
    --service-account-issuer=https://martlet.test --service-account-{key,signing-key}-file="$WORK/accounts.key" \
    --service-cluster-ip-range=10.96.0.0/16
  eventually kube get --raw /readyz
}

destroy_host() { # NAME
  local group launcher
  launcher=$(ps -o ppid= -p "${HOSTS[$1]}")
  nsenter -t "${HOSTS[n1]}" -n ip link delete "$1"
  kill -9 "${HOSTS[$1]}"
  wait $launcher || true
  for group in $(groups_of "$1"); do find "$group" -depth -type d -delete; done
  rm -rf "${WORK:?}/$1"
  unset "HOSTS[$1]"
}

join_others() {
  local command
  command=$(invitation)
  at n3 "$command"
  at n4 "$command"
  settles n4 'Verdict: healthy, tolerates 1 failure'
}

try_total_loss() {
  local number key value=value-$RANDOM$RANDOM
  for number in 1 2 3 4; do add_host $number; done
  mkdir -p "$WORK/minio/acme-backups"
  MINIO_ROOT_USER=martlet MINIO_ROOT_PASSWORD=bucket-secret MINIO_BROWSER=off MINIO_UPDATE=off \
    start_outsider minio server --quiet --address 10.0.0.1:9000 "$WORK/minio"
  at n2 "$(documented 'martlet cluster create')"
  join_others
  at n2 "$(documented 'martlet ca issue')"
  cp -r "$WORK/n2/root/shop" "$WORK/shop"
  start_api_server
  began=$SECONDS

  at n3 "$(documented 'martlet config set auto')"
  at n4 'martlet config list | grep "^auto-compaction-retention  *6h  *cluster"'
  passed 'changed a setting with 1 command'

  at n3 "$(documented 'martlet backup encrypt')"
  key=$(grep ^AGE-SECRET-KEY <<<"$said")
  at n3 "$ACCESS; $(documented 'martlet config set backup' | sed 's,BUCKET/PREFIX,acme-backups/prod,')"
  passed 'set up encrypted off-site backups with 2 commands'

  for number in {1..20}; do kube create secret generic "s$number" --from-literal=password="$value" >/dev/null; done
  at n4 'martlet backup check'
  for number in 2 3 4; do destroy_host n$number; done
  grep -rqa age-encryption.org "$WORK/minio/acme-backups" || fail 'the bucket has no encrypted object'
  ! grep -rla -e "$value" -e /registry/ -e 'PRIVATE KEY' -e AGE-SECRET-KEY -e bucket-secret "$WORK/minio/acme-backups" ||
    fail 'these objects have a value or a key in plain'
  for number in 2 3 4; do add_host $number; done
  began=$SECONDS

  at n2 "$ACCESS; echo $key >backup.key; $(grep -om1 "martlet cluster restore --from.*" "$RUNBOOK") --yes"
  join_others
  passed 'brought back three members with 3 commands'

  eventually kube create secret generic later --from-literal=password="$value"
  eventually kube get secrets -o 'go-template={{range .items}}{{.data.password | base64decode}}{{"\n"}}{{end}}'
  [ "$(grep -c "$value" <<<"$said")" = 21 ] || fail "expected 21 Secrets, got: $said"
  at n3 'martlet backup check; martlet config list | grep "^auto-compaction-retention  *6h  *cluster"'
  passed 'the API server reconnected with its certificate, and has every Secret'
  halt_outsiders
  halt_hosts
}
