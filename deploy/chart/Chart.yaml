apiVersion: v2
name: kv
description: A strongly consistent, replicated key-value store
version: 2.0.0
appVersion: 2.0.0
