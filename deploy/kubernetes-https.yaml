# Rendered from the Helm chart of kv, for a cluster with HTTPS.
# Check the image before you apply this file.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kv
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: kv }
---
# The nodes of kv. docs/operate/kubernetes.md has the steps.
apiVersion: v1
kind: Service
metadata:
  name: kv
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes look for each other before they are ready
  selector: { app: kv }
  ports:
    - { name: http, port: 8001 }
    - { name: raft, port: 63001 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
spec:
  serviceName: kv
  replicas: 3
  podManagementPolicy: Parallel # the first start waits for all nodes
  # A rolling update would restart a pod while another one is down. After a change, run replace-pods.sh.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: kv }
  template:
    metadata:
      labels: { app: kv }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: kv }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: kv }
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: kv
          image: "registry.example.org/kv:3.0.0"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          command: [sh, -c]
          args:
            # [::] serves IPv6 and IPv4, unless the kernel lacks IPv6.
            - |
              if [ -e /proc/net/if_inet6 ]; then any='[::]'; else any=0.0.0.0; fi
              exec kv --no-repl --nodeid $((${HOSTNAME##*-} + 1)) --data-dir /data --secret-file /secret/secret \
                --raft "$any:63001" --http "$any:8001" --allowed-hosts kv
          env:
            - name: KV_CLUSTER
              value: 1=kv-0.kv:63001/kv-0.kv:8001,2=kv-1.kv:63001/kv-1.kv:8001,3=kv-2.kv:63001/kv-2.kv:8001
            - name: KV_ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            - { name: KV_TLS_CERT, value: /tls/tls.crt }
            - { name: KV_TLS_KEY, value: /tls/tls.key }
            # For commands inside the pod, so that the certificate need not name 127.0.0.1.
            - { name: KV_PLAIN_HTTP, value: "127.0.0.1:8080" }
            - { name: KV_ENDPOINTS, value: "http://127.0.0.1:8080" }
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 500m
          readinessProbe: # paces updates and evictions
            httpGet: { path: /memberz, port: 8001, scheme: HTTPS }
            timeoutSeconds: 10
          startupProbe: # allows for a start that migrates the database
            httpGet: { path: /livez, port: 8001, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: { path: /livez, port: 8001, scheme: HTTPS }
            initialDelaySeconds: 30
            timeoutSeconds: 10 # a node that is only busy must not be restarted
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secret, mountPath: /secret }
            - { name: tls, mountPath: /tls }
      volumes:
        - name: secret
          secret: { secretName: "kv", defaultMode: 0440 }
        - name: tls
          secret: { secretName: "kv-tls", defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
