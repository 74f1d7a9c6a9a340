# Alert rules for Prometheus: docs/operate/monitoring.md says how to load them. Each cluster must have a `job` of its own.

groups:
  - name: kv
    rules:
      # The metrics of a node vanish when it stops responding, and only `up` remains. This is `up` of the targets that
      # are nodes: those that have ever responded as one, and those of a job named kv, kv-… or kv_….
      - record: kv:up
        expr: >-
          up{job=~"kv([-_].*)?"}
          or (up and on (job, instance) (kv_raft_leader_known or kv_standby_connected or last_over_time(kv:up[1d])))

      # A standby has a role too, but no kv_raft_leader_known.
      - record: kv:leader
        expr: kv_raft_role{role="leader"} == 1 and on (job, instance) kv_raft_leader_known

      # A node that knows no leader, or reaches no peer, although another node leads. Its view of the cluster does not count.
      - record: kv:cut_off
        expr: >-
          (kv_raft_leader_known == 0 or max without (peer) (kv_peer_connected) == 0)
          and on (job) kv:leader unless on (job, instance) kv:leader

      - alert: KvNoLeader
        expr: >-
          (kv_raft_leader_known == 0 unless on (job, instance) kv:cut_off)
          or max by (job) (kv:up) == 0
          or (absent(kv_raft_leader_known) unless on () kv:up)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ if $labels.instance }}{{ $labels.instance }} knows no leader{{ else }}No node of {{ or $labels.job "kv" }} responds{{ end }}
          description: Most nodes are down, or cannot reach each other. Start them, and check the network between them.

      # The leader counts as connected if any node reaches it. It is the only node that is not among the leader's peers.
      - record: kv:peer_connected
        expr: >-
          (max by (job, peer) (kv_peer_connected unless on (job, instance) kv:cut_off) and on (job) kv:leader
          unless on (job, peer) (kv_peer_connected and on (job, instance) kv:leader))
          or min by (job, peer) (kv_peer_connected unless on (job, instance) kv:cut_off)

      - alert: KvNodeDown
        expr: kv:peer_connected == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.job }} is down or cannot be reached
          description: The cluster works as long as most nodes do. Start the node, or repair its network, before another one fails.

      # Each return of a node resets KvNodeDown. Two restarts are four changes.
      - alert: KvNodeUnstable
        expr: 1 - avg_over_time(kv:peer_connected[15m]) > 0.1 and changes(kv:peer_connected[15m]) > 4
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.peer }} of {{ $labels.job }} was unreachable for {{ $value | humanizePercentage }} of the last 15 minutes
          description: The node fails and returns repeatedly. Check its log and its network.

      - alert: KvRestarts
        expr: changes(process_start_time_seconds[15m]) > 2 and on (job, instance) last_over_time(kv_build_info[15m])
        labels: { severity: warning }
        annotations:
          summary: The node {{ $labels.instance }} of {{ $labels.job }} has restarted {{ $value }} times in 15 minutes
          description: Check its log, its exit code and its memory limit.

      # A rolling restart causes up to one election for each voter, and one more when the planned leader returns.
      - alert: KvElections
        expr: >-
          max by (job) (increase(kv_raft_leader_changes_total[15m])) > 7
          or max by (job, keyspace) (increase(kv_shard_leader_changes_total[15m])) > 7
        labels: { severity: warning }
        annotations:
          summary: A leader of the keyspace {{ or $labels.keyspace "default" }} of {{ $labels.job }} changes often
          description: Each election pauses writes. Look for a node with a slow disk, a busy processor or a bad network.

      # The leader of the keyspace default shows the findings. A node without a leader shows some too.
      - record: kv:finding
        expr: max by (job, cause, keyspace, shard, node) (kv_finding unless on (job, instance) kv:cut_off)

      # A sickness may come and go, so a finding counts for two minutes.
      - alert: KvNodeSick
        expr: max_over_time(kv:finding{cause=~"disk_stalled|disk_slow|starved|unresponsive|network_faulty"}[2m])
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} of {{ $labels.job }} is sick: {{ $labels.cause }}"
          description: Its disk, processor or network is much slower than on the other nodes. `kv health` says what to do.

      # The other two metrics also come from nodes that know no leader of the keyspace default.
      - alert: KvShardDown
        expr: >-
          kv:finding{cause=~"missing|forming|no_leader|no_majority|lost"}
          or on (job, keyspace, shard) max by (job, keyspace, shard) (kv_shard_majority_connected) == 0
          or on (job, keyspace, shard) max by (job, keyspace, shard) (kv_shard_leader_known) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: >-
            Shard {{ $labels.shard }} of the keyspace {{ $labels.keyspace }} of {{ $labels.job }} does not serve
            {{- with $labels.cause }}: {{ . }}{{ end }}{{ with $labels.node }} on node {{ . }}{{ end }}
          description: Most of its replicas are down or lost. `kv health` says what to do.

      - alert: KvWritesRejected
        expr: kv:finding{cause=~"disk_low|over_quota"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            Shard {{ $labels.shard }} of the keyspace {{ $labels.keyspace }} of {{ $labels.job }} is short of space:
            {{ $labels.cause }} on node {{ $labels.node }}
          description: Writes that add data are rejected. Free space, delete keys, or raise the quota.

      - alert: KvCopyMissing
        expr: kv:finding{cause=~"too_few_replicas|node_down|link_down|replica_stopped|replica_behind|voter_disk_low|no_room_for_snapshot|repairing"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            Shard {{ $labels.shard }} of the keyspace {{ $labels.keyspace }} of {{ $labels.job }} lacks a working copy:
            {{ $labels.cause }}{{ with $labels.node }} on node {{ . }}{{ end }}
          description: The next failure may stop the shard, so do not stop a node. `kv health` says what to do.

      - alert: KvRepairWaits
        expr: kv:finding{cause="repair_waits"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Self-repair of {{ $labels.job }} cannot replace node {{ $labels.node }}
          description: The node is down, and its copies or its vote are missing. `kv repair` says why.

      - alert: KvClockDiffers
        expr: kv:finding{cause="clock_differs"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The clock of node {{ $labels.node }} of {{ $labels.job }} differs from the other nodes
          description: Synchronize the clocks. If most clocks are ahead, keys with a date are deleted early.

      - alert: KvExpiryLate
        expr: kv:finding{cause=~"expiry_late|dates_waiting|dates_held"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: >-
            Shard {{ $labels.shard }} of the keyspace {{ $labels.keyspace }} of {{ $labels.job }} does not delete expired keys in time:
            {{ $labels.cause }}
          description: Keys stay after their deadlines. `kv health` says what to do.

      - alert: KvShardAtRisk
        expr: kv:finding{cause=~"learner_disk_low|concentrated|skew"}
        for: 10m
        labels: { severity: info }
        annotations:
          summary: >-
            The keyspace {{ $labels.keyspace }} of {{ $labels.job }} is at risk:
            {{ $labels.cause }}{{ with $labels.node }} on node {{ . }}{{ end }}
          description: It serves, but its replicas or keys are spread unevenly, or a learner lacks space. `kv health` says what to do.

      - alert: KvShardFull
        expr: max by (job, keyspace, shard) (kv_shard_data_bytes / kv_shard_quota_bytes) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Shard {{ $labels.shard }} of the keyspace {{ $labels.keyspace }} of {{ $labels.job }} has almost used its share of the quota
          description: Above the quota, its writes are rejected. Delete keys, or raise it with `kv keyspace set`.

      - alert: KvShardDirectory
        expr: kv:finding{cause="directory"} or on (job) kv_shard_directory_problems > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A directory of a replica on {{ with $labels.node }}node {{ . }}{{ else }}{{ $labels.instance }}{{ end }} of {{ $labels.job }} is damaged or unknown
          description: A keyspace may have one copy less. `kv health` names the directory, and says what to do.

      - alert: KvUnreachable
        expr: kv:up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Prometheus gets no metrics from {{ $labels.instance }} of {{ $labels.job }}
          description: The node or standby is down, or rejects the token. No other alert watches it meanwhile.

      - alert: KvDiskFull
        expr: kv_disk_low == 1 or kv_disk_free_bytes < 2 * kv_disk_needed_bytes
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The disk of {{ $labels.instance }} is almost full
          description: Free space on this disk. If most nodes lack space, the cluster rejects writes.

      # The free space that a node needs grows with its database, so only half of the rest is available.
      - alert: KvIdempotencyKeys
        expr: >-
          (kv_idempotency_growth_bytes + sum without (keyspace, shard) (kv_shard_idempotency_growth_bytes)
          or kv_idempotency_growth_bytes) > clamp_min((kv_disk_free_bytes - kv_disk_needed_bytes) / 2, 2^20)
          or kv_shard_idempotency_growth_bytes > clamp_min(kv_shard_quota_bytes - kv_shard_data_bytes, 2^20)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Idempotency keys may fill the disk or a quota on {{ $labels.instance }} within two days
          description: Upgrade the client library of programs that write often, or add space. `kv health` has the figures.

      - alert: KvDataDiffers
        expr: >-
          kv:finding{cause="differs"} or on (job, node) max by (job, node) (kv_replica_differs) == 1
        labels: { severity: critical }
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.job }} has other data than the majority{{ with $labels.keyspace }} in the keyspace {{ . }}{{ end }}
          description: A file or the memory of that machine is faulty. Its log says what the node has repaired.

      - alert: KvSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(kv_raft_commit_duration_seconds_bucket[5m]))) > 1
          or histogram_quantile(0.99, sum by (job, keyspace, shard, le) (rate(kv_shard_commit_duration_seconds_bucket[5m]))) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: One write in a hundred to the keyspace {{ or $labels.keyspace "default" }} of {{ $labels.job }} takes {{ $value | humanizeDuration }}
          description: Compare the log syncs, the elections and the event loop lag of the nodes on the dashboard.

      - alert: KvCertificate
        expr: kv_finding{cause="certificate_expiring"} or kv_tls_certificate_expires_seconds < 0 or kv_tls_reload_failed == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The certificate of node {{ or $labels.node $labels.instance }} of {{ $labels.job }} expires soon, or its new files cannot be used
          description: Renew it with kv cert node. The log of the node says what is wrong with the files.

      - alert: KvTokenExpires
        expr: kv:finding{cause="token_expiring"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A token of {{ $labels.job }} expires soon
          description: Give its programs a new token of the same name. `kv health` names the token.

      - alert: KvNoTokens
        expr: kv:finding{cause="no_tokens"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The cluster {{ $labels.job }} has no valid token, so it rejects every client or admits every program
          description: Make a token, or start the nodes with --open.

      - alert: KvNoBackupRoom
        expr: kv:finding{cause="no_room_for_backup"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: No node of {{ $labels.job }} has room for a backup
          description: Backups and new bases of an archive may fail. `kv health` names the nodes that need space.

      - alert: KvStandbyLost
        expr: kv:finding{cause=~"standby_stopped|standby_incomplete"}
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A standby of {{ $labels.job }} has stopped following, or lacks a keyspace
          description: A promotion would lose data. `kv health` names the standby.

      # Data that has not been current since the start of the standby has no age.
      - alert: KvStandbyLags
        expr: >-
          (kv_standby_lag_seconds > 60 or kv_standby_connected == 0
          or kv_standby_shard_lag_seconds > 60 or kv_standby_shard_connected == 0
          or (kv_standby_connected unless kv_standby_lag_seconds)
          or (kv_standby_shard_connected unless kv_standby_shard_lag_seconds))
          unless ignoring (keyspace, shard) kv_standby_suspended == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The standby {{ $labels.instance }} is behind its source
          description: If the source were lost now, its last writes would be missing. `kv standby` says what is wrong.

      # A node that is cut off has an old report, so the least lag counts.
      - alert: KvArchiveLags
        expr: min by (job, archive) (kv_archive_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The archive {{ $labels.archive }} is behind its cluster
          description: The newest writes cannot be restored. `kv health` says what is wrong.

      - alert: KvArchiveFails
        expr: >
          min by (job, archive) (kv_archive_problem_seconds) >= 15
          unless min by (job, archive) (kv_archive_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The archiver of {{ $labels.archive }} fails at some of its work
          description: New bases or the deletion of old objects may be overdue. `kv health` has the reason.

      # Nothing closes a gap, so the alert ends after an hour.
      - alert: KvArchiveGap
        expr: time() - max by (job, archive) (kv_archive_gap_end_time_seconds) < 3600
        labels: { severity: warning }
        annotations:
          summary: The archive {{ $labels.archive }} has a new gap
          description: The times in the gap cannot be restored. `kv archive list` shows them.

      # A standby, and a node that knows no leader, may have old numbers. The queues above the limit of labels have no name.
      - alert: KvJobsWait
        expr: >-
          max by (job, keyspace, queue) (kv_jobs_oldest_due_seconds > 600 and kv_jobs_paused == 0
          and on (job, instance) kv_raft_leader_known == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A job of the queue {{ or $labels.queue "(others)" }} in the keyspace {{ $labels.keyspace }} of {{ $labels.job }} has been due for {{ $value | humanizeDuration }}
          description: The queue has no worker, or too few. Start more workers, or raise its rate limit.

      - alert: KvJobsFailed
        expr: max by (job, keyspace, queue) (kv_jobs_failed > 0 and on (job, instance) kv_raft_leader_known == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The queue {{ or $labels.queue "(others)" }} in the keyspace {{ $labels.keyspace }} of {{ $labels.job }} has {{ $value }} failed jobs
          description: The console shows their reasons. Retry or delete them.
