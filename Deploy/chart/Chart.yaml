apiVersion: v2
name: martlet
description: Martlet, a key-value store with the API of etcd, whose members organise themselves
type: application
version: 0.2.0
kubeVersion: ">=1.20.0-0"
