#!/usr/bin/env bash
# programs.sh: runs a released program under martlet-testbed, with the least configuration that makes it use etcd.
#   programs.sh coredns|traefik|vip-manager|patroni
# The programs and etcdctl come from PATH. It needs root and a network namespace of its own, which survey.py provides.
set -euo pipefail
cd "$(mktemp -d)"

case $1 in
  coredns)
    etcdctl put /skydns/test/web '{"host":"192.0.2.1"}'
    cat >Corefile <<END
test:53 {
  bind 127.0.0.1
  etcd {
    endpoint ${ETCD_ENDPOINTS//,/ }
    ${ETCD_USERNAME:+credentials $ETCD_USERNAME $ETCD_PASSWORD}
  }
}
END
    while sleep 0.5; do busybox nslookup -type=a web.test 127.0.0.1 >/dev/null 2>&1 || true; done &
    exec coredns
    ;;
  traefik)
    etcdctl put traefik/http/services/web/loadbalancer/servers/0/url http://127.0.0.1:9
    exec traefik --global.checknewversion=false --entrypoints.web.address=127.0.0.1:80 --log.level=INFO \
      --providers.etcd.endpoints="${ETCD_ENDPOINTS//http:\/\//}" \
      ${ETCD_USERNAME:+--providers.etcd.username=$ETCD_USERNAME --providers.etcd.password=$ETCD_PASSWORD}
    ;;
  vip-manager)
    etcdctl put /service/db/leader other
    ip link add vip type veth peer name vip-peer
    exec vip-manager --ip=192.0.2.1 --netmask=24 --interface=vip --trigger-key=/service/db/leader \
      --trigger-value=me --dcs-endpoints="$ETCD_ENDPOINTS" \
      ${ETCD_USERNAME:+--etcd-user=$ETCD_USERNAME --etcd-password=$ETCD_PASSWORD}
    ;;
  patroni)
    binaries=(/usr/lib/postgresql/*/bin)
    cat >patroni.yml <<END
scope: db
name: me
restapi: {listen: "127.0.0.1:8008", connect_address: "127.0.0.1:8008"}
etcd3: {hosts: "${ETCD_ENDPOINTS//http:\/\//}"${ETCD_USERNAME:+, username: $ETCD_USERNAME, password: $ETCD_PASSWORD}}
bootstrap: {dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5}, initdb: [no-sync]}
postgresql:
  listen: "127.0.0.1:5432"
  connect_address: "127.0.0.1:5432"
  data_dir: $PWD/data
  bin_dir: ${binaries[-1]}
  pgpass: $PWD/pgpass
  parameters: {unix_socket_directories: $PWD, fsync: "off"}
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: replicator}}
END
    chown postgres .
    exec setpriv --reuid=postgres --regid=postgres --clear-groups patroni patroni.yml
    ;;
esac
