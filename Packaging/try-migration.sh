# try-migration.sh: the trial of Production.md; try.sh reads it by `.`, after try-total-loss.sh.
# n1 to n3 run Debian's etcd.service with client certificates and users. Patroni runs PostgreSQL on n1 and n2.
# Belongs here: the page's commands, with real programs around them. Never here: refusals (test_managed_standby.py).
PRODUCTION=$(dirname "$0")/../Documentation/migrate/Production.md
ETCD_TOOLS=${MARTLET_TOOLS:-$(dirname "$0")/../.venv}/bin
AS_ETCD_ROOT='etcdctl --endpoints=https://10.0.0.1:2379 --cacert=ca.pem --cert=root.pem --key=root.key'
PATRONICTL='patronictl -c /etc/patroni/config.yml'

step() { # WORDS: the commands of the page's first block that has them
  awk -v words="$1" '
    /^ *```/ { if (inside && index(block, words)) { printf "%s", typed ? typed : block; exit }
               inside = !inside; block = typed = ""; next }
    inside { block = block $0 "\n"; if (sub(/^ *\$ /, "")) typed = typed $0 "\n" }' "$PRODUCTION" |
    grep . || fail "Production.md lacks: $1"
}

make_etcd_certificates() (
  mkdir "$WORK/pki"
  cd "$WORK/pki"
  new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$1.key" -out "$1.pem" "${@:2}"; }
  issue() { new "$@" -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE; }
  new ca -subj /CN=etcd
  issue server -subj /CN=server -addext subjectAltName=IP:10.0.0.1,IP:10.0.0.2,IP:10.0.0.3
  issue root -subj /CN=root
  # etcd's gateway refuses a certificate that has a common name.
  issue patroni -subj /O=patroni
  rm ca.key
  chmod a+r ./*
) 2>"$WORK/log"

add_etcd_host() { # NUMBER
  local root=$WORK/n$1 address=10.0.0.$1
  boot_host "$1"
  apt install etcd-server etcd-client
  at "n$1" 'systemctl stop etcd; rm -r /var/lib/etcd/default'
  # A rollback needs etcd 3.5, and Debian 12 has 3.4.
  cp "$ETCD_TOOLS/etcd-3.5" "$root/usr/bin/etcd"
  cp "$ETCD_TOOLS/etcdutl-3.5" "$root/usr/bin/etcdutl"
  cp -r "$WORK/pki" "$root/etc/etcd-pki"
  cp "$WORK"/pki/{ca.pem,root.*} "$root/root"
  {
    printf 'ETCD_%s_CLIENT_URLS=https://%s:2379\n' LISTEN "$address" ADVERTISE "$address"
    printf 'ETCD_%s_PEER_URLS=https://%s:2380\n' LISTEN "$address" INITIAL_ADVERTISE "$address"
    echo ETCD_INITIAL_CLUSTER=n1=https://10.0.0.1:2380,n2=https://10.0.0.2:2380,n3=https://10.0.0.3:2380
    printf '%s\n' ETCD_{,PEER_}{CERT_FILE=/etc/etcd-pki/server.pem,KEY_FILE=/etc/etcd-pki/server.key} \
      ETCD_{,PEER_}{TRUSTED_CA_FILE=/etc/etcd-pki/ca.pem,CLIENT_CERT_AUTH=true}
  } >"$root/etc/default/etcd"
  at "n$1" 'systemctl start --no-block etcd'
}

start_patroni() { # NUMBER
  process=${HOSTS[n$1]}
  apt install patroni postgresql python3-etcd
  cp "$WORK/pki/ca.pem" "$WORK/n$1/etc/patroni"
  cat >"$WORK/n$1/etc/patroni/config.yml" <<END
scope: main
name: n$1
restapi: {listen: "10.0.0.$1:8008", connect_address: "10.0.0.$1:8008"}
etcd3:
  hosts: ["10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"]
  protocol: https
  cacert: /etc/patroni/ca.pem
  cert: /etc/etcd-pki/patroni.pem
  key: /etc/etcd-pki/patroni.key
  username: patroni
  password: secret
bootstrap: {dcs: {ttl: 30, loop_wait: 10}}
postgresql:
  listen: "10.0.0.$1:5433"
  connect_address: "10.0.0.$1:5433"
  data_dir: /var/lib/postgresql/patroni
  bin_dir: $(chroot "$WORK/n$1" sh -c 'echo /usr/lib/postgresql/*/bin')
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
  pg_hba: ["local all all trust", "host all all 10.0.0.0/24 trust", "host replication all 10.0.0.0/24 trust"]
END
  at "n$1" 'systemctl stop postgresql; systemctl restart patroni'
}

on_host() { process=${HOSTS[$1]} on_it bash -ec "$2"; }

# Prints what a failover, a demotion or a restart of the primary would change; it fails if n1 refuses a write.
primary() {
  on_host n1 "psql -h 10.0.0.1 -p 5433 -U postgres -qAt -c 'CREATE TEMP TABLE t ()' \
    -c 'SELECT pg_postmaster_start_time(), left(pg_walfile_name(pg_current_wal_lsn()), 8)'"
}

keeps_primary() { # WHAT
  eventually on_host n2 "$PATRONICTL list -f tsv | grep -P 'n1\t.*Leader\trunning' && $PATRONICTL list | grep Replica"
  [ "$(primary)" = "$FIRST_PRIMARY" ] || fail "the primary has changed: $(primary)"
  passed "$1"
}

try_migration() {
  local name command rollback members
  systemd-nspawn --quiet --register=no --keep-unit -D "$ROOTS/$suite" "${CLEAN[@]}" \
    apt-get install -y --download-only patroni postgresql python3-etcd etcd-client >"$WORK/log" 2>&1
  make_etcd_certificates
  for name in 1 2 3; do add_etcd_host $name; done
  eventually on_host n1 "$AS_ETCD_ROOT endpoint health"
  at n1 "for words in 'user add root:secret' 'user grant-role root root' 'user add patroni:secret' 'role add patroni' \
    'role grant-permission patroni readwrite /service/ --prefix' 'user grant-role patroni patroni' 'auth enable'; do
    $AS_ETCD_ROOT \$words; done"
  start_patroni 1
  eventually primary
  FIRST_PRIMARY=$said
  start_patroni 2
  mkdir -p "$WORK/minio/migrated"
  MINIO_ROOT_USER=martlet MINIO_ROOT_PASSWORD=bucket-secret MINIO_BROWSER=off MINIO_UPDATE=off \
    start_outsider minio server --quiet --address 10.0.0.1:9000 "$WORK/minio"
  for name in n1 n2 n3; do process=${HOSTS[$name]} apt install ./martlet_*.deb; done
  began=$SECONDS
  keeps_primary 'Patroni runs on etcd'

  at n1 "echo yes | $(step 'cluster create')"
  command=$(invitation)
  at n2 "$command"
  at n3 "$command"
  at n2 "$ACCESS; $(step 'backup encrypt' | sed 's,BUCKET/PREFIX,migrated/prod,')"
  settles n3 'Standby: following'
  at n3 "echo yes | $(step 'forward on')"
  members=$(for name in n1 n2 n3; do on_host $name 'systemctl show -P MainPID martlet'; done)
  for name in n2 n1; do at $name "$(step 'pause --wait')"; done
  keeps_primary 'moved Patroni to a managed standby'

  at n1 "$(step 'martlet promote')"
  for name in n1 n2 n3; do at $name "$(step 'disable --now etcd')"; done
  # Longer than Patroni's TTL.
  sleep 35
  settles n3 'Verdict: healthy, tolerates 1 failure'
  at n3 'martlet backup check'
  grep -rqa age-encryption.org "$WORK/minio/migrated" || fail 'the bucket has no encrypted object'
  keeps_primary 'promoted it, after 10 commands in all'

  on_host n1 "echo yes | $(step 'martlet rollback')" >"$WORK/rollback" 2>&1 &
  rollback=$!
  eventually grep 'Waiting for etcd' "$WORK/rollback"
  for name in 1 2 3; do
    [ $name = 1 ] || cp "$WORK/n1/root/back.db" "$WORK/n$name/root"
    echo "DAEMON_ARGS=$(grep -o -- '--quota-backend-bytes.*' "$WORK/rollback")" >>"$WORK/n$name/etc/default/etcd"
    at n$name "$(grep -A1 "# on 10.0.0.$name" "$WORK/rollback")"$'\n'"$(step 'mv back.etcd')"
  done
  wait $rollback || fail "$(cat "$WORK/rollback")"
  for name in n2 n1; do at $name "$(step 'pause --wait' | sed 's,s/:2379.*/g,s/:12379/:2379/g,')"; done
  [ "$members" = "$(for name in n1 n2 n3; do on_host $name 'systemctl show -P MainPID martlet'; done)" ] ||
    fail 'a member has restarted'
  for name in n1 n2 n3; do at $name 'systemctl stop martlet'; done
  sleep 35
  keeps_primary 'rolled back to etcd, without a restart of a member'
  halt_outsiders
  halt_hosts
}
