// KineNextSteps.swift: instructions printed after an import or export from k3s, k8s-dqlite or kine.
// Belongs here: the steps for each product, rollback. Never here: copying the data (KineOptions.swift).
// Source: how MicroK8s joins a node; the snap k8s' post-refresh hook and k8sd's start hook; k3s' assignManagedDriver.
//
// All steps use mutual TLS. A Unix socket would not do: kine rejects one as a remote endpoint before 0.14.13, and a
// MicroK8s node that joins later copies the endpoint to its own host.

internal import Offline

/// Instructions for switching the Kubernetes cluster to its new datastore.
struct KineNextSteps {
    /// The server that replaces the old datastore.
    enum Server {
        case martlet
        /// etcd, restored from the snapshot at this path.
        case etcd(String)
    }

    private let server: Server
    private let productSteps: String
    private let lacksLeases: Bool

    /// The instructions after an import of k3s's embedded etcd.
    static var afterEmbeddedEtcd: KineNextSteps {
        KineNextSteps(server: .martlet, productSteps: embeddedEtcdSteps, lacksLeases: false)
    }

    var text: String {
        let (start, command) = firstStep
        return """
            \(lacksLeases ? Self.leaseSteps(command) + "\n" : "")\(start)
            Without mutual TLS on both ports, even on 127.0.0.1, local users and pods can read all Secrets.
            Below, URL is the https client URL, and CA, CERT and KEY are the API server's files for it.
            \(productSteps)
            Rollback: undo these steps. The old data is unchanged and lacks the writes made since the import.
            These steps follow from the distribution's source code and were not run on it.
            The manual has them in full: Documentation/migrate/FromKine.md
            """
    }

    private var firstStep: (text: String, command: String) {
        switch server {
        case .martlet:
            (
                """
                Next, run martlet with --watch-progress-notify-interval=5s and mutual TLS for clients and peers.
                After an import into /var/lib/martlet/default, "martlet cluster create" sets up TLS, and
                "martlet ca issue apiserver --out DIR" writes the API server's files.
                """, "martlet"
            )
        case .etcd(let file):
            (
                """
                Next: "etcdutl snapshot restore \(file) --data-dir DIR" creates an etcd data directory. Start etcd with
                --watch-progress-notify-interval=5s (3.5: --experimental-watch-progress-notify-interval), only https
                URLs, --client-cert-auth and --peer-client-cert-auth.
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
          --datastore-endpoint=URL --datastore-cafile=CA --datastore-certfile=CERT --datastore-keyfile=KEY
          --token set to the contents of /var/lib/rancher/k3s/server/token
        """

    private static let embeddedEtcdSteps = """
        k3s ignores --datastore-endpoint while its embedded etcd has data. On all servers, while k3s is stopped:
          mv -T /var/lib/rancher/k3s/server/db /var/lib/rancher/k3s/server/db.before-martlet
          remove --cluster-init, --server, --disable-etcd and --disable-apiserver from its settings
        \(k3sSteps)
        """

    private static let snapSteps = """
        The API server's flags, to replace its --etcd-servers line (keep a copy for a rollback):
          --etcd-servers=URL
          --etcd-cafile=CA
          --etcd-certfile=CERT
          --etcd-keyfile=KEY
        MicroK8s, on all nodes, after "microk8s stop":
          set these flags in /var/snap/microk8s/current/args/kube-apiserver
          touch /var/snap/microk8s/current/var/lock/no-k8s-dqlite
          microk8s start
        Canonical Kubernetes, on all control planes:
          set these flags in /var/snap/k8s/common/args/kube-apiserver
          snap stop --disable k8s.k8s-dqlite
          snap restart k8s.kube-apiserver
          stay on 1.35 or earlier: 1.36 does not start a cluster that was created with k8s-dqlite
          keep /var/snap/k8s/common/var/lib/k8s-dqlite, because its files make the snap refuse that upgrade
        """
}

extension KineNextSteps {
    init(server: Server, source: KineSource) {
        self.init(
            server: server, productSteps: source.summary.isK3s ? Self.k3sSteps : Self.snapSteps,
            lacksLeases: source.content is MicroK8sBackup)
    }
}
