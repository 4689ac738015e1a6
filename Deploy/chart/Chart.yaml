apiVersion: v2
name: martlet
description: Martlet, an etcd-compatible distributed key-value store with automatic membership
type: application
version: 0.4.0
kubeVersion: ">=1.20.0-0"
