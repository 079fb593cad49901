apiVersion: v2
name: vectron
description: A distributed vector database with one Raft group per shard
type: application
version: 2.1.0
appVersion: 2.1.0
kubeVersion: ">=1.27.0-0"
