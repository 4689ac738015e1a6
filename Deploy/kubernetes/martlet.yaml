---
# Source: martlet/templates/budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: martlet
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: martlet
      app.kubernetes.io/instance: martlet

---
# Source: martlet/templates/role.yaml
# Members may only read their StatefulSet, for the desired replica count, and EndpointSlices, for their addresses.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: martlet
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet

---
# Source: martlet/templates/role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: martlet
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [martlet]
    verbs: [get]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]

---
# Source: martlet/templates/role.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: martlet
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: martlet}
subjects:
  - {kind: ServiceAccount, name: martlet, namespace: default}

---
# Source: martlet/templates/services.yaml
# Headless Service for peer discovery. Members must resolve each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: martlet
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
  ports:
    - {name: client, port: 2379, protocol: TCP}
    - {name: peer, port: 2380, protocol: TCP}
    - {name: metrics, port: 2381, protocol: TCP}

---
# Source: martlet/templates/services.yaml
# Service for clients. It routes only to ready members.
apiVersion: v1
kind: Service
metadata:
  name: martlet-client
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
spec:
  selector:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
  ports:
    - {name: client, port: 2379, protocol: TCP}

---
# Source: martlet/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: martlet
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
spec:
  replicas: 3
  serviceName: martlet
  # No pod is ready until there is a quorum, so pods must start in parallel.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: martlet
      app.kubernetes.io/instance: martlet
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet
        app.kubernetes.io/instance: martlet
    spec:
      serviceAccountName: martlet
      enableServiceLinks: false
      # A member that leaves the cluster waits until the others have replicated all its data.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: martlet
                  app.kubernetes.io/instance: martlet
      containers:
        - name: martlet
          image: REGISTRY/martlet:VERSION
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ETCD_NAME, value: $(POD)}
            - {name: ETCD_MARTLET_MEMBERS, value: martlet.$(NAMESPACE).svc}
            - {name: MARTLET_PEER_SERVICE, value: martlet.$(NAMESPACE).svc}
            - {name: ETCD_DATA_DIR, value: /var/lib/martlet/default}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:2379"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(POD).martlet.$(NAMESPACE).svc:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "https://0.0.0.0:2380"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://$(POD).martlet.$(NAMESPACE).svc:2380"}
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
            - {name: ETCD_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCD_CERT_FILE, value: /tls/tls.crt}
            - {name: ETCD_KEY_FILE, value: /tls/tls.key}
            - {name: ETCD_TRUSTED_CA_FILE, value: /tls/ca.crt}
            - {name: ETCD_PEER_CLIENT_CERT_AUTH, value: "true"}
            - {name: ETCD_PEER_CERT_FILE, value: /tls/tls.crt}
            - {name: ETCD_PEER_KEY_FILE, value: /tls/tls.key}
            - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /tls/ca.crt}
            # For `kubectl exec martlet-0 -- etcdctl member list`.
            - {name: ETCDCTL_ENDPOINTS, value: "https://localhost:2379"}
            - {name: ETCDCTL_CACERT, value: /tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /tls/tls.key}
            - {name: ETCD_AUTO_COMPACTION_RETENTION, value: "1h"}
          ports:
            - {name: client, containerPort: 2379, protocol: TCP}
            - {name: peer, containerPort: 2380, protocol: TCP}
            - {name: metrics, containerPort: 2381, protocol: TCP}
          lifecycle:
            preStop:
              exec: {command: [martlet, leave, --if-beyond]}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 1
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/martlet}
            - {name: tls, mountPath: /tls, readOnly: true}
            # For the plans of `martlet undo`, and for replaying an archive.
            - {name: scratch, mountPath: /var/tmp}
      volumes:
        - name: tls
          secret: {secretName: martlet-tls, defaultMode: 0440}
        - name: scratch
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}

---
# Source: martlet/templates/found.yaml
# Bootstraps the cluster, once. Members never bootstrap on their own; they only join.
apiVersion: batch/v1
kind: Job
metadata:
  name: martlet-found
  labels:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
spec:
  backoffLimit: 100
  template:
    metadata:
      labels:
        app.kubernetes.io/name: martlet-found
        app.kubernetes.io/instance: martlet
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: found
          image: REGISTRY/martlet:VERSION
          env:
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - {name: ETCD_PEER_CERT_FILE, value: /tls/tls.crt}
            - {name: ETCD_PEER_KEY_FILE, value: /tls/tls.key}
            - {name: ETCD_PEER_TRUSTED_CA_FILE, value: /tls/ca.crt}
          # `found` is the old name of `bootstrap`, and the only one that images of 0.5.0 accept.
          args:
            - found
            - --members=martlet-0.martlet.$(NAMESPACE).svc:2380,martlet-1.martlet.$(NAMESPACE).svc:2380,martlet-2.martlet.$(NAMESPACE).svc:2380
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: tls
          secret: {secretName: martlet-tls, defaultMode: 0440}
