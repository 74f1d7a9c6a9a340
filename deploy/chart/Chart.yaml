apiVersion: v2
name: kv
description: A strongly consistent, replicated key-value store
version: 1.4.0
appVersion: 1.4.0
