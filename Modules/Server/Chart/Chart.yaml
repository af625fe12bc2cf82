apiVersion: v2
name: borealis
description: PostgreSQL and MySQL clusters with the architecture and the API of Amazon Aurora
version: 0.1.0
kubeVersion: ">=1.28.0-0"
