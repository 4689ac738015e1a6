# try-cluster.sh: the trials of a package's member in a cluster of three; try.sh reads it by `.`.
# The member n1 is the package's service. n2 and n3 have units of their own on the same machine, on 127.0.0.2 and 3.
# Belongs here: following the advice of `status`, and what only systemd shows. Never here: machines (try.sh).
KEYS=20

client() { on_it sh -c '. ./client.env; exec "$@"' sh "$@"; }

fail() {
  printf '%s: %s\n' "$suite" "$1" >&2
  on_it journalctl --no-pager -n 30 >&2
  exit 1
}

awaits() { # STATUS TEXT COMMAND...: repeats a client's command until it exits with STATUS and prints TEXT; sets `said`
  local wanted=$1 text=$2 status deadline=$((SECONDS + 120))
  shift 2
  while true; do
    status=0
    said=$(client "$@" 2>&1) || status=$?
    [[ $status != "$wanted" || $said != *"$text"* ]] || return 0
    # A busy machine may delay a verdict, but a false "yes" is never retried.
    [[ $SECONDS -lt $deadline && ($wanted = 0 || $said != yes:*) ]] ||
      fail "$*: expected status $wanted and \"$text\", got status $status: $said"
    sleep 1
  done
}

gate() { awaits "$1" "$2" martlet status --timeout=10s --can-stop "${3:-n1}"; }

# The ignored findings depend on the load of the host, or on the restarts that these trials make.
STATUS=(martlet status --timeout=10s --ignore=no-backups,slow-disk,slow-network,flapping,leader-changes,logged-error)

healthy() { awaits 0 'Verdict: healthy, tolerates 1 failure' "${STATUS[@]}"; }

follow_advice() { # runs the quoted systemctl commands of the last output
  local commands command
  commands=$(tr -s '\n ' ' ' <<<"$said" | grep -o '"systemctl [^"]*"' | tr -d '"') || fail "no command in: $said"
  while read -r command; do
    on_it sh -c "$command" </dev/null >"$WORK/log" 2>&1 || fail "the advice failed: $command"
  done <<<"$commands"
}

add_peer() { # NAME SERVICE-LINES
  printf '[Service]\n%s\n[Install]\nWantedBy=multi-user.target\n' "$2" >"$WORK/machine/etc/systemd/system/$1.service"
  on_it systemctl --quiet enable --now "$1"
}

drop_in() { # UNIT LINE...: replaces the unit's drop-in, without a reload
  local folder=$WORK/machine/etc/systemd/system/$1.service.d
  mkdir -p "$folder"
  printf '%s\n' '[Service]' "${@:2}" >"$folder/trial.conf"
}

write_keys() {
  local key
  for key in $(seq $KEYS); do awaits 0 OK etcdctl put "/key/$key" "$key"; done
}

has_all_keys() {
  local address
  for address in 1 2 3; do
    awaits 0 "\"Count\" : $KEYS" env ETCDCTL_ENDPOINTS="$scheme://127.0.0.$address:2379" \
      etcdctl get --prefix /key/ --consistency=s -w fields
  done
}

recovers_by_advice() { # UNIT
  on_it systemctl stop "$1"
  awaits 1 'Verdict: degraded' "${STATUS[@]}"
  awaits 1 systemctl "${STATUS[@]}"
  follow_advice
  healthy
  sees active systemctl is-active "$1"
  has_all_keys
  passed "stopped $1.service, and followed the advice of status"
}

judges_unit() { # UNIT
  local unit=$1 status text line
  gate 0 yes:
  sees valid sh -c 'martlet check | tail -n 1 | grep -o "valid$"'
  for line in disable mask; do
    on_it systemctl --quiet "$line" "$unit"
    gate 2 "$unit.service is $line"
    awaits 1 "error: $unit.service is $line" martlet check
    awaits 1 "$unit.service is $line" "${STATUS[@]}"
    follow_advice
    gate 0 yes:
  done

  drop_in "$unit" Environment=ETCD_LOG_LEVEL=inf
  gate 5 daemon-reload
  awaits 1 daemon-reload martlet check
  awaits 1 daemon-reload "${STATUS[@]}"
  follow_advice
  gate 2 ETCD_LOG_LEVEL
  awaits 2 ETCD_LOG_LEVEL martlet check
  while IFS='|' read -r status text line; do
    drop_in "$unit" "$(printf '%b' "$line")"
    on_it systemctl daemon-reload
    gate "$status" "$text"
    awaits $((status == 2)) "$text" martlet check
  done <<'END'
2|cannot load|ExecStart=/usr/bin/martlet
2|/usr/bin/martlett|ExecStart=\nExecStart=/usr/bin/martlett
2|/etc/missing|EnvironmentFile=/etc/missing
2|who does not exist|User=nobody-at-all
2|cannot write the log|Environment=ETCD_MARTLET_AUDIT_LOG=/var/log/audit.log
2|Read-only file system|Environment=ETCD_MARTLET_AUDIT_LOG=/etc/writable/audit.log
5|Enviroment=|Enviroment=ETCD_LOG_LEVEL=debug
5|MemoryMax=|MemoryMax=4G
END
  drop_in "$unit" Environment=ETCD_MAX_TXN_OPS=256
  on_it systemctl daemon-reload
  gate 0 yes:
  on_it systemctl restart "$unit"
  # A rolling change of a flag is reported until it is complete, and does not stop the next restart.
  awaits 1 'max-txn-ops of n1: 256' "${STATUS[@]}"
  gate 0 yes: n2

  on_it systemctl --quiet stop dbus.socket dbus.service
  gate 5 'systemd cannot be asked'
  on_it systemctl start dbus.socket
  gate 0 yes:
  has_all_keys
  passed "judged the state and the drop-ins of $unit.service"
}

prepare_cluster() { # SCHEME
  scheme=$1 began=$SECONDS
  # Only the units' sandbox prevents writing here.
  on_it install -d -m 777 /etc/writable
  echo "export ETCDCTL_ENDPOINTS=$1://127.0.0.2:2379,$1://127.0.0.3:2379" >>"$WORK/machine"/root/client.env
}

try_martlet_cluster() {
  local name
  boot
  apt install ./martlet_*.deb
  on_it martlet init --members=n1=127.0.0.1,n2=127.0.0.2,n3=127.0.0.3 --out cluster >"$WORK/log" 2>&1
  on_it sh -c 'cp cluster/n1/* /etc/martlet; cp cluster/admin/env client.env; systemctl restart --no-block martlet'
  prepare_cluster https
  for name in n2 n3; do
    on_it sh -c "cp -r cluster/$name /srv; sed -i 's,/var/lib/martlet,/srv/$name,' /srv/$name/martlet.env"
    add_peer $name "WorkingDirectory=/srv/$name
EnvironmentFile=/srv/$name/martlet.env
ExecStart=/usr/bin/martlet"
  done
  on_it martlet bootstrap --wait=120s >"$WORK/log" 2>&1
  write_keys
  healthy
  recovers_by_advice martlet
  judges_unit martlet
  halt
}

try_etcd_cluster() {
  local number client peer members=n1=http://127.0.0.1:2380,n2=http://127.0.0.2:2380,n3=http://127.0.0.3:2380
  boot
  apt install etcd-server etcd-client
  prepare_cluster http
  on_it sh -c 'systemctl stop etcd; rm -r /var/lib/etcd/default'
  printf 'ETCD_%s\n' NAME=n1 INITIAL_CLUSTER=$members {LISTEN,ADVERTISE}_CLIENT_URLS=http://127.0.0.1:2379 \
    {LISTEN,INITIAL_ADVERTISE}_PEER_URLS=http://127.0.0.1:2380 >"$WORK/machine/etc/default/etcd"
  for number in 2 3; do
    client=http://127.0.0.$number:2379 peer=http://127.0.0.$number:2380
    add_peer n$number "ExecStart=/usr/bin/etcd --name=n$number --data-dir=/srv/n$number --initial-cluster=$members \
--listen-client-urls=$client --advertise-client-urls=$client --listen-peer-urls=$peer --initial-advertise-peer-urls=$peer"
  done
  on_it systemctl start etcd
  write_keys
  has_all_keys
  apt install ./martlet_*.deb ./martlet-etcd_*.deb
  on_it systemctl restart n2 n3
  healthy

  on_it systemctl stop etcd
  awaits 1 'martlet.service' systemctl restart martlet
  awaits 0 'refuses to start an empty store' journalctl -u martlet
  sees failed systemctl show --value -p SubState martlet
  sees '' find /var/lib/martlet/default -mindepth 1
  passed 'martlet.service refused to start an empty store beside martlet-etcd'
  recovers_by_advice etcd
  judges_unit etcd

  on_it sed -i 's/--data-dir=/--data-dri=/' /etc/systemd/system/n2.service
  on_it systemctl daemon-reload
  gate 2 'not a known flag' n2
  passed 'found a misspelled flag in a unit'
  halt
}
