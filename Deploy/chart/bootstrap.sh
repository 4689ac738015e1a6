# bootstrap.sh: the bootstrap job of a release that Helm manages. Its arguments are passed to `martlet`.
# It records its success in a ConfigMap key that Helm does not manage, so no later job bootstraps again.
set -eu
account=/var/run/secrets/kubernetes.io/serviceaccount
host=$KUBERNETES_SERVICE_HOST
case $host in *:*) host="[$host]" ;; esac
record=api/v1/namespaces/$NAMESPACE/configmaps/$RELEASE-found
statefulset=apis/apps/v1/namespaces/$NAMESPACE/statefulsets/$RELEASE

api() { # METHOD PATH [OPTION...]: prints the response; the token is kept off the command line
    method=$1 path=$2
    shift 2
    printf 'Authorization: Bearer %s\n' "$(cat $account/token)" |
        curl --silent --show-error --fail --noproxy '*' --max-time 30 --cacert $account/ca.crt --header @- \
            --request "$method" "$@" "https://$host:$KUBERNETES_SERVICE_PORT/$path?pretty=false"
}
patch() { api PATCH "$1" --header 'Content-Type: application/merge-patch+json' --data "$2" >/dev/null; }
has() { printf '%s' "$1" | grep -q "$2"; }

# The manifest has no `replicas`, so the StatefulSet starts with one pod.
scale_up() {
    scale=$(api GET "$statefulset/scale")
    replicas=$(printf '%s' "$scale" | sed -n 's/.*"spec":{"replicas":\([0-9]*\)}.*/\1/p')
    if [ -n "$replicas" ] && [ "$replicas" -lt "$MEMBERS" ]; then
        patch "$statefulset/scale" "{\"spec\":{\"replicas\":$MEMBERS}}"
    fi
}

# A rolling update waits for each new pod to be ready, and none is ready before the bootstrap. So the pods of a failed
# installation would keep its image and settings.
replace_outdated_pods() { # STATEFULSET
    revision=$(printf '%s' "$1" | sed -n 's/.*"updateRevision":"\([^"]*\)".*/\1/p')
    [ -n "$revision" ] || return 0
    for ordinal in $(seq 0 $((MEMBERS - 1))); do
        pod=api/v1/namespaces/$NAMESPACE/pods/$RELEASE-$ordinal
        seen=$(api GET "$pod" 2>/dev/null) || continue
        has "$seen" "\"controller-revision-hash\":\"$revision\"" || api DELETE "$pod" >/dev/null
    done
}

while :; do
    state=$(api GET "$record")
    if has "$state" '"completed":"true"' || ! has "$state" '"requested":"true"'; then
        echo 'No bootstrap is pending for this release.'
        exit 0
    fi
    members=$(api GET "$statefulset")
    scale_up
    if has "$members" '"readyReplicas":[1-9]'; then
        echo 'The cluster is already serving clients.'
        break
    fi
    replace_outdated_pods "$members"
    # A restored cluster has its first member already. If that volume is lost, an empty cluster must not replace it.
    if ! has "$state" '"restored":"true"' && martlet "$@" --wait=20s; then break; fi
    sleep 2
done
patch "$record" '{"data":{"completed":"true"}}'
