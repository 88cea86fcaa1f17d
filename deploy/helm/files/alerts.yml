# Alerting rules for Prometheus. List this file under `rule_files`, and name the scrape job `minidynamo`.
#
# The labels `cluster` and `namespace` tell clusters apart, so every aggregation keeps them. One cluster needs neither.
# A sum of no series is absent, and `or 0 * …` makes it 0.
#
# docs/reference/alerts.md is generated from this file, so keep each value on one line.
# Each alert has a case in deploy/tests/alerts.yml.
groups:
  - name: minidynamo
    rules:
      - alert: MinidynamoAbsent
        expr: group by (cluster, namespace) (last_over_time(up{job="minidynamo"}[1d])) unless group by (cluster, namespace) (up{job="minidynamo"}) or absent(up{job="minidynamo"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A cluster has no targets
          description: "Prometheus no longer lists any process of this cluster. Check the servers, and how Prometheus discovers them. If you have removed the cluster or changed its labels, silence its alerts for a day."
          manual: docs/operating/monitoring.md#metrics-and-alerts

      - alert: MinidynamoNoRouter
        expr: group by (cluster, namespace) (last_over_time(minidynamo_shards[1d]) or up{job="minidynamo"} == 0) unless group by (cluster, namespace) (minidynamo_shards and ignoring (part) minidynamo_ready == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No router is ready
          description: "Start the servers or routers. If they run, `/health/ready` on their admin port has the reason."

      - alert: MinidynamoClustersMixed
        expr: sum by (cluster, namespace) (minidynamo_replicas{state="leader"}) >= 2 * min by (cluster, namespace) (minidynamo_shards > 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Several clusters have the same labels
          description: "A healthy cluster could hide another one's outage. Give each its own label `cluster`, and scrape each process only once."
          manual: docs/operating/monitoring.md#metrics-and-alerts

      - alert: MinidynamoProcessDown
        expr: up{job="minidynamo"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A process is down
          description: "Start it, or replace it. The last line of its log is the reason."
          manual: docs/operating/failing-processes.md#a-data-node-is-down

      # A pod without a node has no target, so only the routers notice that it is missing.
      - alert: MinidynamoNodeMissing
        expr: max by (cluster, namespace) (minidynamo_unreachable_nodes) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: A data node is missing
          description: "`minidynamo status` names it. Start it, or mend its network. If it is gone for good, run `minidynamo forget-node`."
          manual: docs/operating/failing-processes.md#a-data-node-is-down

      - alert: MinidynamoTablesInOneZone
        expr: max by (cluster, namespace) (minidynamo_tables_in_one_zone) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Tables would not survive the loss of a zone
          description: "`minidynamo status` names them. Run data nodes in three zones. This alert can't fire while the zone of any data node is unknown."
          manual: docs/reference/status.md#zones

      - alert: MinidynamoNotReady
        expr: minidynamo_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A process is not ready
          description: "`/health/ready` on its admin port has the reason."

      - alert: MinidynamoNotServing
        expr: minidynamo_serving == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A router can't serve
          description: "`/health/serving` on its admin port has the reason. Check its network, and start the data nodes that are down."
          manual: docs/operating/monitoring.md#health-checks

      - alert: MinidynamoStuck
        expr: max_over_time(minidynamo_stuck_parts[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A process is stuck, or was in the last 15 minutes
          description: "Its log names the part. Check its disk. If it has not restarted itself, `status` says why."
          manual: docs/operating/failing-processes.md#a-process-is-stuck

      - alert: MinidynamoTaskPanicked
        expr: increase(minidynamo_task_panics_total[15m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A background task has panicked
          description: "It has started again, and `status` names it. This is a bug: report it with the log."
          manual: docs/operating/failing-processes.md#a-process-panics

      - alert: MinidynamoProblem
        expr: minidynamo_problem == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A process has a problem
          description: "`/health/ready` on its admin port has the reason. If the process is `sync`, the copy of a table may have failed."

      - alert: MinidynamoShardsUnavailable
        expr: max by (cluster, namespace) (minidynamo_shards) > (sum by (cluster, namespace) (minidynamo_replicas{state="leader"}) or 0 * max by (cluster, namespace) (minidynamo_shards))
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Shards can't serve
          description: "`minidynamo status` names the shards. Start the data nodes that are down."
          manual: docs/operating/failing-shards.md#a-shard-that-has-lost-its-majority

      - alert: MinidynamoZnodeDamaged
        expr: max by (cluster, namespace) (minidynamo_damaged_tables) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A table's znode is damaged
          description: "The table can't serve, and gets no backups. `minidynamo status` names the znode."
          manual: docs/operating/failing-zookeeper.md#a-damaged-znode

      - alert: MinidynamoReplicasMissing
        expr: max by (cluster, namespace) (minidynamo_expected_replicas) > (sum by (cluster, namespace) (minidynamo_replicas{state!="stopped"}) or 0 * max by (cluster, namespace) (minidynamo_expected_replicas))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Replicas are missing
          description: "Start or replace the data nodes that are down. `minidynamo describe-table` shows why a replica has stopped."
          manual: docs/operating/failing-processes.md#a-data-node-is-down

      - alert: MinidynamoReplacementStuck
        expr: max by (cluster, namespace) (minidynamo_moving_shards) > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: The replacement of a replica is stuck
          description: "Shards have been getting new replicas for two hours, which is normal only for large nodes. Look for `can't send a snapshot` in the logs of the data nodes."

      - alert: MinidynamoShardsTooLarge
        expr: max by (cluster, namespace) (minidynamo_oversized_shards) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Shards are too large
          description: "`minidynamo status` says why they can't split."
          manual: docs/operating/failing-shards.md#a-shard-that-cant-split

      - alert: MinidynamoNoLeaderOrQuorum
        expr: sum by (cluster, namespace) (rate(minidynamo_requests_total{outcome=~"NO_.*"}[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Requests find no leader or quorum
          description: "Start the data nodes that `minidynamo status` shows as down. If all shards have leaders, look for frequent elections."

      - alert: MinidynamoOverloaded
        expr: sum by (cluster, namespace) (rate(minidynamo_requests_total{outcome="OVERLOADED"}[5m])) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The cluster is overloaded
          description: "Requests are being throttled. If `minidynamo_backlog_bytes` is high, the disks are too slow. An access key at its rate limit fires this alert too."
          manual: docs/operating/flow-control.md#find-the-cause

      - alert: MinidynamoSlowPuts
        expr: histogram_quantile(0.99, sum by (cluster, namespace, le) (rate(minidynamo_request_seconds_bucket{operation="put"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Puts are slow
          description: "Look at `minidynamo_backlog_bytes`, `minidynamo_follower_lag_entries` and the CPU of the data nodes."

      - alert: MinidynamoDiskNearlyFull
        expr: minidynamo_disk_free_bytes / minidynamo_disk_size_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A disk is nearly full
          description: "Delete data, or add disk space or data nodes."
          manual: docs/operating/failing-disks.md#full-disks

      - alert: MinidynamoFewInodes
        expr: minidynamo_disk_free_inodes / minidynamo_disk_inodes < 0.1 and minidynamo_disk_free_inodes < 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A disk has few free inodes
          description: "Without inodes, a disk is full. Remove other programs' files, or enlarge the disk."
          manual: docs/operating/failing-disks.md#a-disk-without-free-inodes

      - alert: MinidynamoDiskFull
        expr: sum by (cluster, namespace) (rate(minidynamo_requests_total{outcome="STORAGE_FULL"}[5m])) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A full disk refuses writes
          description: "`minidynamo status` names the node. Delete data, or add disk space."
          manual: docs/operating/failing-disks.md#full-disks

      - alert: MinidynamoDamageFound
        expr: increase(minidynamo_store_findings_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: A damaged file was found
          description: "The cluster repairs it, unless `minidynamo status` says that no sound copy runs. Check the disk, and replace it if this repeats."
          manual: docs/operating/damaged-data.md#damaged-files

      - alert: MinidynamoDamageStays
        expr: minidynamo_store_damaged_files > 0
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: A damaged file is not repaired
          description: "`minidynamo status` names the file and its replicas."
          manual: docs/operating/damaged-data.md#damaged-files

      - alert: MinidynamoWrongContent
        expr: minidynamo_wrong_replicas > 0 or increase(minidynamo_content_findings_total[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: A replica has failed the check of its content
          description: "The cluster replaces it if another replica passes the same check. `minidynamo status` says whether it still serves. Make a new backup afterwards."
          manual: docs/operating/damaged-data.md#wrong-content

      - alert: MinidynamoErasureOverdue
        expr: minidynamo_erasure_overdue_seconds > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Deleted data has stayed in a node's files for too long
          description: "The node has exceeded its `--erase-within`. `minidynamo status` says what holds the data."
          manual: docs/reference/erasure.md#what-holds-data

      - alert: MinidynamoFilesUnchecked
        expr: time() - (minidynamo_store_checked_timestamp_seconds > 0) > 15 * 86400
        for: 1h
        labels: {severity: info}
        annotations:
          summary: Files were not checked for 15 days
          description: "Damage on this node could go unnoticed. Look at the node's log, and at its `--check-files-every`."

      - alert: MinidynamoFilesNeverChecked
        expr: minidynamo_store_checked_timestamp_seconds == 0
        for: 8d
        labels: {severity: info}
        annotations:
          summary: Files were never checked
          description: "Damage on this node could go unnoticed. Look at the node's log, and at its `--check-files-every`. The first check after an upgrade can take four days."

      - alert: MinidynamoDiskTooSlow
        expr: minidynamo_backlog_bytes > 50e6
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A disk is too slow
          description: "Find out what else uses the disk, or replace it. When the writes that wait for the disk fill `--backlog-memory`, the node refuses writes."

      - alert: MinidynamoDiskIsTheLimit
        expr: minidynamo_disk_limit == 1
        for: 30m
        labels: {severity: info}
        annotations:
          summary: A disk limits a node's speed
          description: "`minidynamo status` names the cause. A bulk load may reach the limit without harm."
          manual: docs/operating/monitoring.md#when-the-disk-is-the-limit

      - alert: MinidynamoFollowerBehind
        expr: minidynamo_follower_lag_entries > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A replica is behind its leader
          description: "`minidynamo describe-table` shows the replica. Check its node's disk and network."

      - alert: MinidynamoIndexBehind
        expr: minidynamo_index_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A global secondary index is behind
          description: "`minidynamo status` names the index. Start the index's data nodes that are down, or add data nodes. Otherwise the cluster will throttle the table's writes."
          manual: docs/reference/indexes.md#global-secondary-indexes

      - alert: MinidynamoNodeBusy
        expr: rate(minidynamo_node_work_total[5m]) > 2000 and rate(minidynamo_node_work_total[5m]) > on (cluster, namespace) group_left 2 * avg by (cluster, namespace) (rate(minidynamo_node_work_total[5m]))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A data node has more than twice the mean work
          description: "`minidynamo top` shows its busiest shards and keys, and `minidynamo status` says why a busy shard does not split."
          manual: docs/operating/hot-spots.md

      - alert: MinidynamoTtlBehind
        expr: minidynamo_ttl_overdue_seconds > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Expired items pile up
          description: "TTL may wait for a slow reader of the table's stream, which `status` then names. If `minidynamo_ttl_deleted_items_total` stands still, check the nodes' clocks. Otherwise watch the free space, or add data nodes."
          manual: docs/reference/indexes.md#ttl

      # A router that is cut off from ZooKeeper reports a growing lag, although the others store the changes.
      - alert: MinidynamoBackupsBehind
        expr: min by (cluster, namespace, table) (minidynamo_backup_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Point-in-time recovery is behind
          description: "A loss of all machines would cost over five minutes of writes. `minidynamo status` names what holds the history up, such as the backup store or an outage of ZooKeeper. If it names no cause, the store is too slow, or a large table's first copy is still running."
          manual: docs/operating/failing-backups.md#backups-are-late-or-fail

      # Only routers report the lag, and only if a table has a history.
      - alert: MinidynamoHistoriesPaused
        expr: max by (cluster, namespace) (minidynamo_zookeeper_connected and on (cluster, namespace, instance) minidynamo_backup_lag_seconds) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Point-in-time recovery pauses without ZooKeeper
          description: "Histories pause while no router reaches ZooKeeper, but clients keep writing. A loss of all machines would cost every write since the outage began, and about a minute before it. Bring ZooKeeper back, and the histories catch up."
          manual: docs/operating/failing-zookeeper.md

      - alert: MinidynamoBackupTrouble
        expr: max by (cluster, namespace) (minidynamo_backup_troubled_tables) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Backups are held up
          description: "`minidynamo status` has the reason, such as a backup store that is full, unreachable or refuses the keys."

      - alert: MinidynamoTableUnprotected
        expr: max by (cluster, namespace, table) (minidynamo_backup_unprotected) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A table is not protected
          description: "It lacks its scheduled backup or its point-in-time recovery, and `minidynamo status` says why."

      - alert: MinidynamoWrongBackupStore
        expr: minidynamo_backup_store_trouble == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A router can't use the backup store
          description: "Give this router the cluster's store and backup keys. The other routers do its backups meanwhile."
          manual: docs/operating/failing-backups.md#a-backup-store-that-is-refused

      - alert: MinidynamoBackupKeyMissing
        expr: minidynamo_backup_key_missing == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A router lacks the active backup key
          description: "Copy the file of backup keys to this router. The label `key` has the missing key's id. If no router has the key, the shards keep their changes until `--change-log-space` is full, and then histories get a gap."
          manual: docs/operating/lost-backup-keys.md#a-lost-key

      - alert: MinidynamoBackupsLocked
        expr: max by (cluster, namespace) (minidynamo_backups_locked) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Some backups or times can't be restored
          description: "They need a backup key that a router lacks, or plain files that it does not accept. `minidynamo backup list` names them, with the key or the setting to add."
          manual: docs/operating/lost-backup-keys.md#locked-backups

      - alert: MinidynamoBackupKeyWaiting
        expr: max by (cluster, namespace) (minidynamo_backup_key_waiting) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A new backup key is not active
          description: "If it is the first key, nothing is encrypted yet. `minidynamo status` says why: usually a router lacks the key."
          manual: docs/operating/backup-encryption.md#turn-it-on

      - alert: MinidynamoTriggerFailing
        expr: max by (cluster, namespace, table, function) (minidynamo_trigger_failing) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A trigger is failing
          description: "`minidynamo status` has its last error. Repair the function before the stream removes the records."
          manual: docs/reference/triggers.md

      - alert: MinidynamoTriggerBehind
        expr: max by (cluster, namespace, table, function) (minidynamo_trigger_lag_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A trigger is behind
          description: "If the trigger is failing, repair its function. Otherwise raise its batch size, its parallelization, or the function's `max_calls`."

      - alert: MinidynamoTriggerLosesRecords
        expr: increase(minidynamo_trigger_dropped_batches_total[15m]) + increase(minidynamo_trigger_gaps_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: A trigger loses records
          description: "The trigger has dropped a batch, or the stream has removed records before the trigger read them. Look at the trigger's destination for dropped batches, and at its router's log."

      - alert: MinidynamoWrongClock
        expr: minidynamo_wrong_clock == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A clock is wrong
          description: "Set the node's clock. `minidynamo status` says how far it is off."
          manual: docs/operating/failing-processes.md#clocks

      - alert: MinidynamoManyElections
        expr: changes(minidynamo_raft_terms[15m]) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Leaders change often
          description: "Check the network and the CPU of the data nodes, and whether one keeps restarting."

      - alert: MinidynamoStaleAccessKeys
        expr: minidynamo_access_keys_stale > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Access keys can't be loaded
          description: "Changed permissions have no effect, and the router would not start again. `minidynamo status` names the file."
          manual: docs/guides/policies.md#revoking-access

      - alert: MinidynamoKeysDiffer
        expr: max by (cluster, namespace) (minidynamo_keys_differ) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Routers have different keys or policies
          description: "Some routers may still allow what you have forbidden. `minidynamo status` names the routers. Copy the same files to all."
          manual: docs/guides/policies.md#revoking-access

      - alert: MinidynamoRevokedKeyInFile
        expr: minidynamo_revoked_keys_in_file > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A router's file still has a revoked key
          description: "The router refuses the key, but would accept it if the cluster lost its revocations. Copy the current `keys.toml` to it."
          manual: docs/guides/policies.md#revoking-access

      - alert: MinidynamoSecurityWarning
        expr: minidynamo_security_warnings > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: There is a security warning
          description: "`minidynamo status` has the warning. `minidynamo_certificate_expiry_timestamp_seconds` says when to renew the certificate."

      - alert: MinidynamoNoZooKeeper
        expr: minidynamo_zookeeper_connected == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A process can't reach ZooKeeper
          description: "Check ZooKeeper's servers, and the network to them."
          manual: docs/operating/failing-zookeeper.md

      - alert: MinidynamoZooKeeperRefuses
        expr: increase(minidynamo_zookeeper_refusals_total[5m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: ZooKeeper refuses requests
          description: "`minidynamo status` and the log have ZooKeeper's reason, such as a full quota."
          manual: docs/operating/failing-zookeeper.md#zookeeper-refuses-requests

      - alert: MinidynamoZooKeeperServerDown
        expr: max by (cluster, namespace) (minidynamo_zookeeper_servers_down) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A ZooKeeper server is down
          description: "`minidynamo status` names it. Start it, or replace it."
          manual: docs/operating/replacing-a-machine.md

      - alert: MinidynamoZooKeeperCertificateExpires
        expr: min by (cluster, namespace) (minidynamo_zookeeper_certificate_expiry_timestamp_seconds) - time() < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: ZooKeeper's certificate expires within 30 days
          description: "Once it has expired, no process can connect to ZooKeeper. Renew it, and restart ZooKeeper's servers in turn."
          manual: docs/operating/certificates.md#renewing-certificates

      - alert: MinidynamoSessionsExpire
        expr: increase(minidynamo_zookeeper_sessions_total[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: ZooKeeper sessions expire
          description: "Check the network and ZooKeeper's disk, or raise `--session-timeout`."

      - alert: MinidynamoMixedReleases
        expr: count by (cluster, namespace) (group by (cluster, namespace, version) (minidynamo_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: Processes run different releases
          description: "Finish the upgrade, or roll it back. `minidynamo status` names the releases."
          manual: docs/operating/upgrading.md

      - alert: MinidynamoNewerMessages
        expr: increase(minidynamo_unknown_messages_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A node gets messages of a newer version
          description: "Finish the upgrade."
          manual: docs/operating/upgrading.md

      - alert: MinidynamoTablesMissingInZooKeeper
        expr: minidynamo_quarantined_replicas > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: Tables are missing in ZooKeeper
          description: "Their replicas are in quarantine: they keep their data, but serve nothing. `minidynamo status` reports them. After `recover-shard`, the old shard's replicas are in quarantine too, until the new shard has all its replicas."
          manual: docs/operating/lost-zookeeper-data.md#quarantine

      - alert: MinidynamoSyncBehind
        expr: minidynamo_sync_lag_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The target of a sync is behind
          description: "Look at the log of `minidynamo sync`, and check that it reaches its source and its target."
          manual: docs/guides/second-site.md
