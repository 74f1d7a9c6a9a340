apiVersion: v2
name: kv
description: A strongly consistent, replicated key-value store
version: 3.0.0
appVersion: 3.0.0
