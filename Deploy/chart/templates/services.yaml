# Headless Service for peer discovery. Members must resolve each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, protocol: TCP}
    - {name: peer, port: 2380, protocol: TCP}
    - {name: metrics, port: 2381, protocol: TCP}
---
# Service for clients. It routes only to ready members.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-client
  labels: {{- include "labels" . | nindent 4 }}
spec:
  selector: {{- include "labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, protocol: TCP}
