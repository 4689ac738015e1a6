# loadbalancer.yaml: exposes the members of martlet.yaml, or of the chart, to clients outside the cluster.
# Belongs here: external access. Never here: the members (martlet.yaml).
#
# The members' certificates must include the address that clients connect to, preferably a DNS name.
apiVersion: v1
kind: Service
metadata:
  name: martlet-outside
spec:
  type: LoadBalancer
  # Without this, every node accepts connections and forwards them to another node.
  externalTrafficPolicy: Local
  # Clients in these ranges still need a client certificate.
  loadBalancerSourceRanges: [10.0.0.0/8]
  selector:
    app.kubernetes.io/name: martlet
    app.kubernetes.io/instance: martlet
  ports:
    - {name: client, port: 2379, protocol: TCP}
