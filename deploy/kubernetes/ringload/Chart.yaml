apiVersion: v2
name: ringload
description: Peers that load data from an object store into their disk caches and serve it from there.
type: application
version: 0.10.0
appVersion: 0.10.0
