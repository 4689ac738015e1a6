// KineNextSteps.swift: instructions printed after an import or export from k8s-dqlite or kine.
// Belongs here: the steps for each product, rollback. Never here: copying the data (KineOptions.swift).
// Source: how MicroK8s joins a node, the snap k8s' argument files, k3s' manual on datastores.

internal import Offline

/// Instructions for switching the Kubernetes cluster to its new datastore.
struct KineNextSteps {
    /// The server that replaces the old datastore.
    enum Server {
        case martlet
        /// etcd, restored from the snapshot at this path.
        case etcd(String)
    }

    let server: Server
    let source: KineSource

    var text: String {
        let (start, command) = firstStep
        let steps = source.summary.isK3s ? Self.k3sSteps : Self.snapSteps
        return """
            \(source.content is MicroK8sBackup ? Self.leaseSteps(command) + "\n" : "")\(start)
            \(steps)
            Rollback: undo these steps. The old data is unchanged and lacks the writes made since the import.
            """
    }

    private var firstStep: (text: String, command: String) {
        switch server {
        case .martlet:
            (
                "Next, start martlet with --watch-progress-notify-interval=5s. Below, URL is its client URL.",
                "martlet"
            )
        case .etcd(let file):
            (
                """
                Next: "etcdutl snapshot restore \(file) --data-dir DIR" creates an etcd data directory. Start etcd with
                --watch-progress-notify-interval=5s (3.5: --experimental-watch-progress-notify-interval). Below, URL
                is its client URL.
                """, "etcd"
            )
        }
    }

    private static func leaseSteps(_ server: String) -> String {
        """
        An archive has no leases. Once \(server) runs, delete the keys that would have expired with them:
          etcdctl del --prefix /registry/events/
          etcdctl del --prefix /registry/masterleases/
        """
    }

    private static let k3sSteps = """
        k3s: start it with
          --datastore-endpoint=URL, with TLS also --datastore-cafile, --datastore-certfile, --datastore-keyfile
          --token set to the contents of /var/lib/rancher/k3s/server/token
          never --cluster-init: it creates a separate datastore
        """

    private static let snapSteps = """
        MicroK8s, on all nodes, after "microk8s stop":
          in /var/snap/microk8s/current/args/kube-apiserver set --etcd-servers=URL, and keep the old line
          touch /var/snap/microk8s/current/var/lock/no-k8s-dqlite
          microk8s start
        Canonical Kubernetes, on all control planes:
          in /var/snap/k8s/common/args/kube-apiserver set --etcd-servers=URL, and keep the old line
          snap stop --disable k8s.k8s-dqlite
          snap restart k8s.kube-apiserver
          before the upgrade to 1.36 move /var/snap/k8s/common/var/lib/k8s-dqlite away
        With TLS, set --etcd-cafile, --etcd-certfile and --etcd-keyfile along with --etcd-servers.
        """
}
