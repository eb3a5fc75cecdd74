# Prometheus rules for Sealane clusters. Every node is a target: GET /metrics on its HTTP address. One job may scrape
# several clusters: the rules keep them apart by the label cluster_id, which is a cluster's incarnation.
# If a target has a label namespace or node of its own, as in Kubernetes, Prometheus renames Sealane's label to
# exported_namespace or exported_node. The rules work with both names.
# The suggested commands take the cluster's address, or the outbox's database, from the CLI's context or environment.
# severity: page wakes somebody, ticket waits for the morning. Raise the times where your cluster needs longer.
groups:
  - name: sealane-cluster
    rules:
      # The cluster of each target. A target that is down keeps its last cluster for a day. One that has named none,
      # such as a node that is starting, counts as a cluster by itself, so that it is never mixed with another.
      - record: sealane:cluster
        expr: |
          group by (job, instance, cluster_id) (
            sealane_cluster_info
            or on (job, instance) topk by (job, instance) (1, max_over_time(timestamp(sealane_cluster_info)[1d:1m]))
            or on (job, instance) label_replace(
              sealane_build_info or up{job=~".*sealane.*"}, "cluster_id", "$1", "instance", "(.*)"
            )
          )
      # Every node exports its view of its cluster's findings. This is their union.
      - record: sealane:finding
        expr: |
          max by (job, cluster_id, kind, node, severity) (
            (
              label_replace(
                sealane_finding and on (job, instance) sealane_build_info{exported_node!=""},
                "node", "$1", "exported_node", "(.*)"
              )
              or on (job, instance) sealane_finding
            )
            * on (job, instance) group_left (cluster_id) sealane:cluster
          )
      # What each target finds wrong with itself.
      - record: sealane:own_finding
        expr: sealane_finding and on (job, instance, node, exported_node) sealane_build_info
      # A node's counters begin at 0, and increase() misses what they count before the first scrape, such as the attempts
      # that a node recovers at its start. So the rules also take the whole value while the node is younger than their
      # range. A series that is merely new would not do: it is also new after a gap in the scrapes.
      - record: sealane:uptime_seconds
        expr: time() - sealane_start_time_seconds
      - alert: SealaneClusterGone
        # A pod that is deleted or pending is no target, so it has no series `up` for SealaneDown. A cluster is not gone
        # if it answers under another job, or if its pods now have the new cluster that a restore has made of it.
        expr: |
          group by (job, cluster_id, namespace) (
            last_over_time(sealane_cluster_info[1d])
            and on (job, instance, cluster_id) sealane:cluster
            unless ignoring (instance, cluster_id) sealane_cluster_info{pod!=""}
          )
          unless on (cluster_id) (sealane_cluster_info or (sealane:cluster and on (job, instance) up == 0))
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: none of its nodes is a target of Prometheus any more."
          description: "In Kubernetes its pods are deleted or pending; `kubectl describe pod{{ with $labels.namespace }} --namespace {{ . }}{{ end }}` says why. If you removed the cluster on purpose, silence this alert for a day."
      - alert: SealaneNoNodes
        # This takes over when SealaneClusterGone has forgotten the last cluster, and covers one that never started.
        expr: absent(sealane:cluster)
        for: 10m
        labels: {severity: page}
        annotations:
          summary: "Prometheus has scraped no Sealane node within the last day."
          description: "No other alert about a cluster can fire. Check that the nodes run, and that a job scrapes them, as docs/operating/monitoring.md says."
      - alert: SealaneShardWithoutLeader
        # A node without a majority reports only that. It means an outage if no other node of its cluster has one.
        expr: |
          max by (job, cluster_id) (sealane:finding{kind="no_leader"})
          or (
            group by (job, cluster_id) (sealane_cluster_info)
            unless group by (job, cluster_id) (
              sealane_cluster_info unless on (job, instance) sealane:own_finding{kind="no_majority"}
            )
          )
        for: 30s
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: a shard or the control group has no leader."
          description: "A shard without one accepts and sends nothing. A majority of its voters must run and reach each other. `sealane cluster status` names them."
      - alert: SealaneShardFailed
        expr: |
          max by (job, cluster_id, shard, index, command, command_namespace) (
            sealane_shard_failed * on (job, instance) group_left (cluster_id) sealane:cluster
          )
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: shard {{ $labels.shard }} cannot apply entry {{ $labels.index }}."
          description: "The command is {{ $labels.command }}{{ with $labels.command_namespace }}, of namespace {{ . }}{{ end }}. The other shards work. `sealane cluster status` gives the next step."
      - alert: SealaneNodeOutOfReach
        expr: |
          max by (job, cluster_id, node) (
            sealane:finding{kind=~"node_unreachable|peer_port_closed|cannot_dial_peers|large_packets_lost"}
          )
        for: 5m
        labels: {severity: page, peer: "{{ $labels.node }}"}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: node {{ $labels.node }} has been down or cut off for five minutes."
          description: "One more failure may stop shards. `sealane cluster status` says what fails. Bring the node back, or replace it as docs/operating/cluster.md says."
      - alert: SealaneTooFewCopies
        expr: max by (job, cluster_id) (sealane:finding{kind=~"too_few_copies|voters_missing"})
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: some groups have fewer working copies than the replication factor."
          description: "The cluster survives fewer failures. Start the nodes that are stopped, or add one; it receives replicas automatically."
      - alert: SealaneReplicaQuarantined
        expr: max by (job, cluster_id, node) (sealane:finding{kind="replica_quarantined"})
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: a replica on node {{ $labels.node }} differs from the majority."
          description: "It neither leads nor serves reads. Run `sealane cluster repair --reason TEXT`, and check that node's binary, memory and disk."
      - alert: SealaneReplicasDifferWithoutMajority
        expr: max by (job, cluster_id) (sealane:finding{kind="replicas_differ"})
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the replicas of a group differ, and no majority says which is right."
          description: They keep serving. Start any node that is down. Otherwise `sealane cluster status` names the group, and the command that chooses a replica to trust.
      - alert: SealaneInternalError
        expr: max by (job, cluster_id, node) (sealane:finding{kind="internal_error"})
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: node {{ $labels.node }} has met a bug."
          description: "The node goes on, but some deliveries may not. It logs \"an internal error was confined\" with the stack."
      - alert: SealaneReplicaBehind
        expr: max by (job, cluster_id, node) (sealane:finding{kind="replica_behind"})
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: a replica on node {{ $labels.node }} does not keep up."
          description: "It cannot take over quickly. Check whether its disk or CPU is slower than those of the other nodes."
      - alert: SealaneRefillNotFinished
        expr: max by (job, cluster_id, node) (sealane:finding{kind="storage_damaged"})
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the damaged data directory of node {{ $labels.node }} is still not refilled."
          description: Its groups survive no further failure. Start every other node, and check its free space, as docs/operating/damage.md says.
      - alert: SealaneClockNotTrusted
        expr: max by (job, cluster_id, node) (sealane:finding{kind="clock_wrong"})
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the clock of node {{ $labels.node }} is wrong."
          description: "Fix its time service. `sealane cluster status` says what was noticed."
      - alert: SealaneDiskLow
        # A disk at its limit crosses it back and forth as space is reclaimed.
        expr: max by (job, cluster_id, node) (max_over_time(sealane:finding{kind="disk_low"}[5m]))
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the disk of node {{ $labels.node }} has only its reserve left."
          description: Shards without a majority that has room refuse new messages, and go on delivering. See `sealane cluster disk` and docs/operating/disk.md.
      - alert: SealaneDiskFills
        # Half an hour lets a burst pass.
        expr: max by (job, cluster_id, node) (sealane:finding{kind="disk_filling"})
        for: 30m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: at this rate the disk of node {{ $labels.node }} is full within a day."
          description: "`sealane cluster disk` shows what uses it. Shorten a retention or enlarge the volume, as docs/operating/disk.md says. With the Helm chart, raising storage.size is not enough: see \"Enlarging the volumes\" in docs/operating/deploy.md."
      - alert: SealaneCertificateEnds
        # The finding begins three weeks before the end, or in the last quarter of a shorter life.
        expr: max by (job, cluster_id, node) (sealane:finding{kind="certificate_ending"})
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the certificate of node {{ $labels.node }} expires soon."
          description: "`sealane cluster status` says which certificate it is. Replace its file and its key's; no restart is needed. Where that was done, the finding file_refused says why the node keeps the old one. The certificates of all nodes may expire together."
      - alert: SealaneBackupOverdue
        expr: max by (job, cluster_id) (sealane:finding{kind="backup_overdue"})
        for: 30m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: there is no good backup from the last two intervals."
          description: The nodes log "the scheduled backup failed" with the reason. A restored cluster takes none until it is resumed.
      - alert: SealaneBackupFails
        expr: max by (job, cluster_id, node) (sealane:finding{kind="backup_failed"})
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: scheduled backups fail{{ with $labels.node }} on node {{ . }}{{ end }}."
          description: "The nodes log \"the scheduled backup failed\" with the reason. Another node may be taking the backups meanwhile."
      - alert: SealaneArchiveBehind
        # A new base of a large cluster takes minutes, which must not page anybody.
        expr: max by (job, cluster_id) (sealane:finding{kind="archive_behind"})
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the log archive is behind, so a restore would lose more than seconds."
          description: "sealane_recovery_point_seconds says how much, and `sealane cluster status` why. The nodes keep their logs meanwhile, as far as their disks allow."
      - alert: SealaneUrgentProblem
        expr: |
          max by (job, cluster_id, kind, node) (sealane:finding{
            severity="problem",
            kind=~"disk_frozen|replica_stopped|certificate_invalid|cluster_key_missing|log_time_ahead|entries_given_up|upgrade_unfinished"
          })
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: urgent problem {{ $labels.kind }}{{ with $labels.node }} on node {{ . }}{{ end }}."
          description: "`sealane cluster status` gives the cause and the next step. docs/reference/findings.md describes each kind."
      - alert: SealaneProblem
        # This rule and the next take every kind that has no rule above, those of later releases too.
        expr: |
          max by (job, cluster_id, kind, node) (sealane:finding{
            severity="problem",
            kind!="internal_error",
            kind!~"no_leader|shard_failed|no_majority|node_unreachable|peer_port_closed|cannot_dial_peers|large_packets_lost",
            kind!~"too_few_copies|voters_missing|replica_quarantined|replicas_differ|replica_behind|storage_damaged|entries_given_up",
            kind!~"clock_wrong|disk_low|disk_frozen|replica_stopped|certificate_invalid|cluster_key_missing|log_time_ahead|upgrade_unfinished"
          })
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: problem {{ $labels.kind }}{{ with $labels.node }} on node {{ . }}{{ end }}."
          description: "`sealane cluster status` gives the cause and the next step. docs/reference/findings.md describes each kind."
      - alert: SealaneWarning
        expr: |
          max by (job, cluster_id, kind, node) (
            sealane:finding{
              severity!="problem",
              kind!~"disk_filling|certificate_ending|backup_overdue|backup_failed|archive_behind|outbox_failing"
            }
          )
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: warning {{ $labels.kind }}{{ with $labels.node }} on node {{ . }}{{ end }}."
          description: "`sealane cluster status` gives the cause and the next step. docs/reference/findings.md describes each kind."
      - alert: SealaneFindingsMissing
        expr: sealane:cluster and on (job, instance) (sealane_build_info unless on (job, instance) sealane_cluster_info)
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: {{ $labels.instance }} exports no findings."
          description: "Alerts about its disk, clock and cluster may stay silent. Upgrade it, or keep the alert rules of its release until then."
      - alert: SealaneLeadershipsFlap
        # Planned transfers do not count, and one election of every group is allowed for. Elections before a node's first
        # scrape do not count either, because every node of a cluster that starts stands for election.
        expr: |
          sum by (job, cluster_id) (
            increase(sealane_unplanned_elections_total[30m])
            * on (job, instance) group_left (cluster_id) sealane:cluster
          )
          > 5 + count by (job, cluster_id) (
            count by (job, cluster_id, shard) (
              sealane_shard_leading * on (job, instance) group_left (cluster_id) sealane:cluster
            )
          )
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: leaderships change again and again."
          description: Sends pause each time. Disks or the network are slower than an election; look at sealane_storage_fsync_seconds and sealane_peer_timed_out_total.
      - alert: SealaneCallersWait
        expr: |
          sum by (job, cluster_id) (
            sealane_proposals_held * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: callers have waited for a leader for a minute."
          description: "See SealaneShardWithoutLeader; `sealane cluster status` tells which."
      - alert: SealaneTransfersHang
        expr: |
          sum by (job, cluster_id) (
            (
              sealane_raft_restarts_total > 0 and on (job, instance) sealane:uptime_seconds < 3600
              or increase(sealane_raft_restarts_total[1h])
            )
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: a leadership transfer hung, and its replica was restarted."
          description: Nothing is lost. The node's log says which; if it comes again, the network between those two nodes is at fault.
      - alert: SealaneUnknownAfterFailover
        expr: |
          sum by (job, cluster_id) (
            (
              sealane_recovered_unknown_total > 0 and on (job, instance) sealane:uptime_seconds < 900
              or increase(sealane_recovered_unknown_total[15m])
            )
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: {{ printf \"%.0f\" $value }} requests were in flight when their process ended."
          description: Without a crash, a request has outlasted a stopping node's `--drain-timeout`. The destination's uncertainty policy decides what follows.
  - name: sealane-node
    rules:
      - alert: SealaneDown
        # A job that finds pods by their annotations has a name of its own, and also scrapes other programs.
        # Separate outbox relays have their own alerts.
        expr: |
          (up == 0) * on (job, instance) group_left (cluster_id) sealane:cluster
          unless on (job, instance) last_over_time(sealane:outbox_up{cluster_id=""}[1d])
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: {{ $labels.instance }} does not answer."
          description: Check the end of its log. A node that stops itself logs the reason, and so does one that waits to be refilled after damage.
      - alert: SealaneStorageDamaged
        expr: |
          (sealane_storage_damaged_time_seconds > 0 and time() - sealane_storage_damaged_time_seconds < 86400)
          * on (job, instance) group_left (cluster_id) sealane:cluster
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the data directory of {{ $labels.instance }} was found damaged within the last day."
          description: The other nodes refill it. Its log names the files. Check its disk, as docs/operating/damage.md says.
      - alert: SealaneDiskFails
        expr: |
          (
            increase(sealane_storage_background_errors_total[15m]) > 0
            or increase(sealane_storage_slow_disk_total[15m]) > 0
            or (sealane_storage_background_errors_total > 0 or sealane_storage_slow_disk_total > 0)
            and on (job, instance) sealane:uptime_seconds < 900
          )
          * on (job, instance) group_left (cluster_id) sealane:cluster
          * on (job, instance) group_left (node, exported_node)
          group by (job, instance, node, exported_node) (sealane_build_info)
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: the disk of {{ $labels.instance }} fails or hangs."
          description: "The node stops by itself before it could lose anything. While it still runs, move its replicas to other nodes with `sealane cluster drain {{ or $labels.exported_node $labels.node }} --reason TEXT`."
  # These use the troubled_destination metrics, because the others combine the same name in all namespaces.
  - name: sealane-delivery
    rules:
      - alert: SealaneUncertainForLong
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, destination) (
            sealane_uncertain_oldest_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 3600
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: an attempt of {{ $labels.destination }} has had no known outcome for over an hour."
          description: "`sealane uncertain list --namespace {{ or $labels.exported_namespace $labels.namespace }}` shows what is known and what is safe. Resolve it with what the receiver's records say; nothing is sent again by itself."
      - alert: SealaneDestinationDown
        # What a node without egress reports says nothing about the receiver.
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, destination) (
            max_over_time(sealane_troubled_destination{cause="circuit_open"}[1m])
            * on (job, instance) group_left (cluster_id) sealane:cluster
            unless on (job, instance) sealane:own_finding{kind="egress_down"}
          ) == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: {{ $labels.destination }} has been failing for 15 minutes."
          description: "`sealane lane get {{ $labels.destination }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` says why. Messages wait and are sent when the receiver recovers."
      # A name with a colon is the lane of a consumer group. It waits for consumers, which sealane-streams covers.
      - alert: SealaneDestinationBlocked
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, destination) (
            sealane_troubled_destination{cause="blocked",destination!~".*:.*"}
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: nothing can be sent to {{ $labels.destination }} until its settings or secrets are fixed."
          description: "`sealane lane get {{ $labels.destination }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` names the cause."
      - alert: SealaneMessagesOverdue
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, destination) (
            sealane_troubled_destination_oldest_due_seconds{destination!~".*:.*"}
            * on (job, instance) group_left (cluster_id) sealane:cluster
            unless on (job, instance) sealane:own_finding{kind="egress_down"}
          ) > 3600
          unless max by (job, cluster_id, namespace, exported_namespace, destination) (
            sealane_troubled_destination{cause=~"circuit_open|blocked"}
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: a message to {{ $labels.destination }} has been due for over an hour."
          description: "`sealane lane get {{ $labels.destination }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` shows whether it is paused or at one of its limits."
      - alert: SealaneBacklogGrows
        expr: |
          sum by (job, cluster_id, namespace, exported_namespace, destination) (
            sealane_troubled_destination_pending{destination!~".*:.*"}
            * on (job, instance) group_left (cluster_id) sealane:cluster
            unless on (job, instance) sealane:own_finding{kind="egress_down"}
          ) > 10000
          and sum by (job, cluster_id, namespace, exported_namespace, destination) (
            deriv(sealane_troubled_destination_pending[30m])
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: more is submitted to {{ $labels.destination }} than it takes."
          description: "`sealane lane get {{ $labels.destination }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` says what holds it up: its own limits, its circuit, or the receiver."
      - alert: SealaneDeadLetters
        expr: |
          min by (job, cluster_id, namespace, exported_namespace, destination, state) (
            sealane_destination_failed_age_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) < 900
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: {{ $labels.destination }} gave up on messages: {{ $labels.state }}."
          description: "`sealane deadletter list --namespace {{ or $labels.exported_namespace $labels.namespace }} --destination {{ $labels.destination }} --state {{ toUpper $labels.state }}` shows them with their reasons. Once the cause is fixed, `sealane deadletter replay --namespace {{ or $labels.exported_namespace $labels.namespace }} --destination {{ $labels.destination }} --state {{ toUpper $labels.state }} --reason TEXT` sends them again."
      - alert: SealaneExportsHeld
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, destination) (
            sealane_troubled_destination{cause="exports_held"} * on (job, instance) group_left (cluster_id) sealane:cluster
          )
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: dead letters of {{ $labels.destination }} have waited for their export for six hours."
          description: "Their target does not take them. They stay until it does, or until `sealane deadletter abandon-export --namespace {{ or $labels.exported_namespace $labels.namespace }} {{ if match \":\" $labels.destination }}--subscription{{ else }}--destination{{ end }} {{ reReplaceAll \".*:\" \"\" $labels.destination }} --reason TEXT`."
      - alert: SealaneEvidenceContradicts
        expr: |
          sum by (job, cluster_id) (
            (
              sealane_evidence_contradictions_total > 0 and on (job, instance) sealane:uptime_seconds < 3600
              or increase(sealane_evidence_contradictions_total[1h])
            )
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}: a receiver refused a message that it had taken, or the other way round."
          description: "The message's ledger has both statements. Its status codes cannot be relied on; consider `status_verdicts: strict`."
  # Every node exports the same cluster-wide values, so these take the maximum.
  - name: sealane-streams
    rules:
      - alert: SealaneSubscriptionLagging
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_lag_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 900
          unless max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_blocked * on (job, instance) group_left (cluster_id) sealane:cluster
          ) == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: subscription {{ $labels.subscription }} is over 15 minutes behind."
          description: "See `sealane subscription get {{ $labels.subscription }} --namespace {{ or $labels.exported_namespace $labels.namespace }}`. Start more consumers, or delete it if it is unused: it may hold back retention."
      - alert: SealaneGroupStuck
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_oldest_unsettled_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 900
          unless max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_lag_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 900
          unless max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_blocked * on (job, instance) group_left (cluster_id) sealane:cluster
          ) == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: group {{ $labels.subscription }} has read an entry that is over 15 minutes old and has not settled it."
          description: "`sealane subscription status {{ $labels.subscription }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` names the consumer whose handler hangs, or the ordering key that entries wait behind. Restart that consumer, or fix what the key's first message fails on."
      - alert: SealaneGroupWithoutConsumers
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_pending * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
          unless max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_consumers * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: group {{ $labels.subscription }} has unfinished messages and no consumer."
          description: "Start a consumer. These messages were read before, so they do not count as lag."
      - alert: SealaneSubscriptionBlocked
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_blocked * on (job, instance) group_left (cluster_id) sealane:cluster
          ) == 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: subscription {{ $labels.subscription }} is blocked."
          description: "`sealane subscription get {{ $labels.subscription }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` names the cause. Its entries wait in the stream."
      - alert: SealaneSubscriptionLagUnknown
        expr: |
          max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_status{status="unknown"} * on (job, instance) group_left (cluster_id) sealane:cluster
          )
          unless max by (job, cluster_id, namespace, exported_namespace, stream, subscription) (
            sealane_subscription_lag * on (job, instance) group_left (cluster_id) sealane:cluster
          )
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: no node can read the lag of subscription {{ $labels.subscription }}."
          description: "Its other alerts cannot fire. `sealane cluster status` shows which shard is unavailable."
      # A series can begin with a count above 0, which may be old or new: the counts are stored in the cluster, and only
      # 1,000 streams and groups have series. So the next two rules go by the stored time of the last loss. Their other
      # parts find a rise of a known series, which covers a long gap in the scrapes.
      - alert: SealaneGroupGivesUp
        expr: |
          min by (job, cluster_id, namespace, exported_namespace, stream, subscription, result) (
            sealane_subscription_failed_age_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) < 900
          or max by (job, cluster_id, namespace, exported_namespace, stream, subscription, result) (
            increase(sealane_subscription_failed_total[15m])
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
          or max by (job, cluster_id, namespace, exported_namespace, stream, subscription, result) (
            sealane_subscription_failed_total * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > max by (job, cluster_id, namespace, exported_namespace, stream, subscription, result) (
            last_over_time(sealane_subscription_failed_total[1h] offset 15m)
            * on (job, instance) group_left (cluster_id) sealane:cluster
          )
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: group {{ $labels.subscription }} gave up on entries: {{ $labels.result }}."
          description: "Fix the handler, then replay what `sealane deadletter list --namespace {{ or $labels.exported_namespace $labels.namespace }} --subscription {{ $labels.subscription }}{{ if eq $labels.result \"expired\" }} --state EXPIRED{{ end }}` shows. With enable_dlq off there are no dead letters."
      - alert: SealaneStreamDropsUnread
        expr: |
          min by (job, cluster_id, namespace, exported_namespace, stream) (
            sealane_stream_dropped_unread_age_seconds * on (job, instance) group_left (cluster_id) sealane:cluster
          ) < 900
          or max by (job, cluster_id, namespace, exported_namespace, stream) (
            increase(sealane_stream_dropped_unread_total[15m])
            * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > 0
          or max by (job, cluster_id, namespace, exported_namespace, stream) (
            sealane_stream_dropped_unread_total * on (job, instance) group_left (cluster_id) sealane:cluster
          ) > max by (job, cluster_id, namespace, exported_namespace, stream) (
            last_over_time(sealane_stream_dropped_unread_total[1h] offset 15m)
            * on (job, instance) group_left (cluster_id) sealane:cluster
          )
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster_id }}, namespace {{ or $labels.exported_namespace $labels.namespace }}: retention removed unread entries of stream {{ $labels.stream }}."
          description: "The leader's log names the subscriptions, and `sealane stream get {{ $labels.stream }} --namespace {{ or $labels.exported_namespace $labels.namespace }}` shows the limits. Add consumers, or raise retention_maxlen or retention_max_age."
  # A separate relay does not name its cluster, so the tickets name the relay. Every relay of a table reports the same lag.
  - name: sealane-outbox
    rules:
      # The relays that have the same job, Kubernetes namespace and cluster_id count as those of one table. Only a relay
      # in a node has a cluster_id.
      - record: sealane:outbox_up
        expr: |
          sealane_outbox_up * on (job, instance) group_left (cluster_id) sealane_cluster_info
          or on (job, instance) (sealane_outbox_up unless on (job, instance) sealane_build_info)
      - alert: SealaneOutboxStopped
        # A dead relay has no series, and a pod's successor has another address, so this looks at all relays of the last
        # day. If no node of a cluster answers, SealaneDown or SealaneClusterGone pages instead.
        expr: |
          group by (job, namespace, cluster_id) (
            last_over_time(sealane:outbox_up{cluster_id=""}[1d])
            or (last_over_time(sealane:outbox_up[1d]) and on (job, cluster_id) sealane_cluster_info)
          )
          unless on (job, namespace, cluster_id) sealane:outbox_up == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Job {{ $labels.job }}{{ with $labels.namespace }} in {{ . }}{{ end }}{{ with $labels.cluster_id }}, cluster {{ . }}{{ end }}: no outbox relay works, so no row is published."
          description: "Committed rows wait in PostgreSQL. The log of a relay that runs says why it cannot use the table. If none runs, start one. If you removed the relays on purpose, silence this alert for a day."
      - alert: SealaneOutboxRelayFails
        # This waits longer than SealaneOutboxStopped, so that relays which fail together raise only that alert.
        expr: |
          (
            sealane:outbox_up == 0
            or (up == 0 and on (job, instance) last_over_time(sealane:outbox_up{cluster_id=""}[1d]))
          )
          unless on (job, namespace, cluster_id) ALERTS{alertname="SealaneOutboxStopped",alertstate="firing"}
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The relay on {{ $labels.instance }} does not answer, or cannot read or update its outbox table."
          description: "Its log says why. The other relays of its table publish the rows meanwhile."
      - alert: SealaneOutboxLagging
        expr: |
          sealane_outbox_lag_seconds > 300
          unless on (job, instance) (
            sealane:outbox_up
            and on (job, namespace, cluster_id) ALERTS{alertname="SealaneOutboxStopped",alertstate="firing"}
          )
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Relay {{ $labels.instance }}: an outbox row has waited for {{ $value | humanizeDuration }}."
          description: "`sealane outbox status` lists failing and parked rows. Each holds the later rows of its key."
      - alert: SealaneOutboxRowsParked
        expr: sealane_outbox_parked > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "Relay {{ $labels.instance }}: {{ $value }} outbox rows were refused permanently."
          description: "`sealane outbox status` gives the reasons. Fix the row or its target, then run `sealane outbox retry --all`."
      - alert: SealaneOutboxPossibleDuplicates
        # A relay that returns from a long stop flags rows before its first scrape, which increase() does not see.
        expr: |
          sealane_outbox_possible_duplicate_age_seconds < 3600
          or increase(sealane_outbox_possible_duplicates_total[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "Relay {{ $labels.instance }}: outbox rows were retried past the idempotency window."
          description: "They may be published twice. Select the rows of sealane_outbox where possible_duplicate is true."
