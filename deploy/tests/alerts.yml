# Tests of config/alerts.yml: promtool test rules deploy/tests/alerts.yml
#
# A faulty cluster is named after the alert that it must raise. Rules run hourly, so that 16 days pass quickly.
rule_files: [../../config/alerts.yml]
evaluation_interval: 1h
tests:
  - name: each fault raises its alert, and the healthy clusters a and b raise none
    interval: 1m
    input_series:
      - {series: 'up{cluster="a",job="minidynamo"}', values: 1x120}
      - {series: 'minidynamo_ready{cluster="a"}', values: 1x120}
      - {series: 'minidynamo_build_info{cluster="a",version="0.7.0"}', values: 1x120}
      - {series: 'minidynamo_shards{cluster="a",part="router"}', values: 12x120}
      - {series: 'minidynamo_expected_replicas{cluster="a"}', values: 36x120}
      - {series: 'minidynamo_replicas{cluster="a",state="leader"}', values: 12x120}
      - {series: 'minidynamo_replicas{cluster="a",state="follower"}', values: 24x120}
      - {series: 'up{cluster="b",job="minidynamo"}', values: 1x120}
      - {series: 'minidynamo_ready{cluster="b"}', values: 1x120}
      - {series: 'minidynamo_build_info{cluster="b",version="0.8.0"}', values: 1x120}
      - {series: 'minidynamo_shards{cluster="b",part="router"}', values: 4x120}
      - {series: 'minidynamo_expected_replicas{cluster="b"}', values: 12x120}
      - {series: 'minidynamo_replicas{cluster="b",state="leader"}', values: 4x120}
      - {series: 'minidynamo_replicas{cluster="b",state="follower"}', values: 8x120}
      - {series: 'minidynamo_serving{cluster="a"}', values: 1x120}
      - {series: 'minidynamo_unreachable_nodes{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_tables_in_one_zone{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_problem{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_stuck_parts{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_task_panics_total{cluster="a"}', values: 1x120}
      - {series: 'minidynamo_keys_differ{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_erasure_overdue_seconds{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_revoked_keys_in_file{cluster="a"}', values: 0x120}
      - {series: 'minidynamo_zookeeper_connected{cluster="a"}', values: 1x120}
      - {series: 'minidynamo_zookeeper_certificate_expiry_timestamp_seconds{cluster="a"}', values: 2700000x120}
      - {series: 'minidynamo_requests_total{cluster="a",outcome="ok"}', values: 0+9x120}
      - {series: 'minidynamo_node_work_total{cluster="a",instance="1"}', values: 0+600000x120}
      - {series: 'minidynamo_node_work_total{cluster="a",instance="2"}', values: 0+500000x120}
      - {series: 'minidynamo_node_work_total{cluster="b",instance="1"}', values: 0+6000x120}
      - {series: 'minidynamo_node_work_total{cluster="b",instance="2"}', values: 0x120}
      - {series: 'minidynamo_node_work_total{cluster="b",instance="3"}', values: 0x120}

      - {series: 'up{cluster="Absent",job="minidynamo"}', values: 1x9 stale}
      - {series: 'minidynamo_shards{cluster="NoRouter",part="router"}', values: 0x120}
      - {series: 'minidynamo_ready{cluster="NoRouter"}', values: 0x120}
      - {series: 'minidynamo_shards{cluster="ClustersMixed"}', values: 12x120}
      - {series: 'minidynamo_replicas{cluster="ClustersMixed",state="leader"}', values: 24x120}
      - {series: 'up{cluster="ProcessDown",job="minidynamo"}', values: 0x120}
      - {series: 'minidynamo_unreachable_nodes{cluster="NodeMissing"}', values: 1x120}
      - {series: 'minidynamo_tables_in_one_zone{cluster="TablesInOneZone"}', values: 1x120}
      - {series: 'minidynamo_ready{cluster="NotReady"}', values: 0x120}
      - {series: 'minidynamo_serving{cluster="NotServing"}', values: 0x120}
      - {series: 'minidynamo_problem{cluster="Problem"}', values: 1x120}
      - {series: 'minidynamo_stuck_parts{cluster="Stuck"}', values: 1x110 0x9}
      - {series: 'minidynamo_task_panics_total{cluster="TaskPanicked"}', values: 0+1x120}
      - {series: 'minidynamo_shards{cluster="ShardsUnavailable"}', values: 12x120}
      - {series: 'minidynamo_replicas{cluster="ShardsUnavailable",state="leader"}', values: 11x120}
      - {series: 'minidynamo_damaged_tables{cluster="ZnodeDamaged"}', values: 1x120}
      - {series: 'minidynamo_expected_replicas{cluster="ReplicasMissing"}', values: 3x120}
      - {series: 'minidynamo_replicas{cluster="ReplicasMissing",state="stopped"}', values: 3x120}
      - {series: 'minidynamo_moving_shards{cluster="ReplacementStuck"}', values: 1x120}
      - {series: 'minidynamo_oversized_shards{cluster="ShardsTooLarge"}', values: 1x120}
      - {series: 'minidynamo_requests_total{cluster="NoLeaderOrQuorum",outcome="NO_QUORUM"}', values: 0+1x120}
      - {series: 'minidynamo_requests_total{cluster="Overloaded",outcome="OVERLOADED"}', values: 0+1x120}
      - {series: 'minidynamo_request_seconds_bucket{cluster="SlowPuts",operation="put",le="1"}', values: 0+1x120}
      - {series: 'minidynamo_request_seconds_bucket{cluster="SlowPuts",operation="put",le="+Inf"}', values: 0+1x120}
      - {series: 'minidynamo_disk_free_bytes{cluster="DiskNearlyFull"}', values: 9x120}
      - {series: 'minidynamo_disk_size_bytes{cluster="DiskNearlyFull"}', values: 100x120}
      - {series: 'minidynamo_disk_free_inodes{cluster="FewInodes"}', values: 9x120}
      - {series: 'minidynamo_disk_inodes{cluster="FewInodes"}', values: 100x120}
      - {series: 'minidynamo_requests_total{cluster="DiskFull",outcome="STORAGE_FULL"}', values: 0+1x120}
      - {series: 'minidynamo_store_findings_total{cluster="DamageFound"}', values: 0+1x120}
      - {series: 'minidynamo_store_damaged_files{cluster="DamageStays"}', values: 1x120}
      - {series: 'minidynamo_wrong_replicas{cluster="WrongContent"}', values: 1x120}
      - {series: 'minidynamo_erasure_overdue_seconds{cluster="ErasureOverdue"}', values: 1x120}
      - {series: 'minidynamo_backlog_bytes{cluster="DiskTooSlow"}', values: 60000000x120}
      - {series: 'minidynamo_disk_limit{cluster="DiskIsTheLimit"}', values: 1x120}
      - {series: 'minidynamo_follower_lag_entries{cluster="FollowerBehind"}', values: 10001x120}
      - {series: 'minidynamo_index_lag_seconds{cluster="IndexBehind"}', values: 31x120}
      - {series: 'minidynamo_node_work_total{cluster="NodeBusy",instance="1"}', values: 0+600000x120}
      - {series: 'minidynamo_node_work_total{cluster="NodeBusy",instance="2"}', values: 0+100000x120}
      - {series: 'minidynamo_node_work_total{cluster="NodeBusy",instance="3"}', values: 0+100000x120}
      - {series: 'minidynamo_ttl_overdue_seconds{cluster="TtlBehind"}', values: 3601x120}
      - {series: 'minidynamo_backup_lag_seconds{cluster="BackupsBehind",table="t"}', values: 301x120}
      - {series: 'minidynamo_backup_lag_seconds{cluster="HistoriesPaused",table="t"}', values: 70x120}
      - {series: 'minidynamo_zookeeper_connected{cluster="HistoriesPaused"}', values: 0x120}
      - {series: 'minidynamo_backup_troubled_tables{cluster="BackupTrouble"}', values: 1x120}
      - {series: 'minidynamo_backup_unprotected{cluster="TableUnprotected",table="t"}', values: 1x120}
      - {series: 'minidynamo_backup_store_trouble{cluster="WrongBackupStore"}', values: 1x120}
      - {series: 'minidynamo_backup_key_missing{cluster="BackupKeyMissing",key="k"}', values: 1x120}
      - {series: 'minidynamo_backups_locked{cluster="BackupsLocked"}', values: 1x120}
      - {series: 'minidynamo_backup_key_waiting{cluster="BackupKeyWaiting"}', values: 1x120}
      - {series: 'minidynamo_trigger_failing{cluster="TriggerFailing"}', values: 1x120}
      - {series: 'minidynamo_trigger_lag_seconds{cluster="TriggerBehind"}', values: 601x120}
      - {series: 'minidynamo_trigger_dropped_batches_total{cluster="TriggerLosesRecords"}', values: 0x120}
      - {series: 'minidynamo_trigger_gaps_total{cluster="TriggerLosesRecords"}', values: 0+1x120}
      - {series: 'minidynamo_wrong_clock{cluster="WrongClock"}', values: 1x120}
      - {series: 'minidynamo_raft_terms{cluster="ManyElections"}', values: 0+1x120}
      - {series: 'minidynamo_access_keys_stale{cluster="StaleAccessKeys"}', values: 1x120}
      - {series: 'minidynamo_keys_differ{cluster="KeysDiffer"}', values: 1x120}
      - {series: 'minidynamo_revoked_keys_in_file{cluster="RevokedKeyInFile"}', values: 1x120}
      - {series: 'minidynamo_security_warnings{cluster="SecurityWarning"}', values: 1x120}
      - {series: 'minidynamo_zookeeper_connected{cluster="NoZooKeeper"}', values: 0x120}
      - {series: 'minidynamo_zookeeper_refusals_total{cluster="ZooKeeperRefuses"}', values: 0+1x120}
      - {series: 'minidynamo_zookeeper_servers_down{cluster="ZooKeeperServerDown"}', values: 1x120}
      - {series: 'minidynamo_zookeeper_certificate_expiry_timestamp_seconds{cluster="ZooKeeperCertificateExpires"}', values: 2500000x120}
      - {series: 'minidynamo_zookeeper_sessions_total{cluster="SessionsExpire"}', values: 0+1x120}
      - {series: 'minidynamo_unknown_messages_total{cluster="NewerMessages"}', values: 0+1x120}
      - {series: 'minidynamo_quarantined_replicas{cluster="TablesMissingInZooKeeper"}', values: 1x120}
      - {series: 'minidynamo_sync_lag_seconds{cluster="SyncBehind"}', values: 61x120}
    promql_expr_test:
      - eval_time: 2h
        expr: &clusters_without_their_alert >-
          group by (cluster) (
            label_replace({__name__=~"up|minidynamo_.+"} @ 0, "alertname", "Minidynamo$1", "cluster", "(.+)")
            unless on (cluster, alertname) ALERTS{alertstate="firing", severity=~"critical|warning|info"})
        exp_samples: [{labels: '{cluster="a"}', value: 1}, {labels: '{cluster="b"}', value: 1}]
      - {eval_time: 2h, expr: 'ALERTS{cluster=~"a|b|"}', exp_samples: []}

  - name: faults that take days
    interval: 1h
    input_series:
      - {series: 'minidynamo_store_checked_timestamp_seconds{cluster="FilesUnchecked"}', values: 1x384}
      - {series: 'minidynamo_store_checked_timestamp_seconds{cluster="FilesNeverChecked"}', values: 0x384}
      - {series: 'minidynamo_build_info{cluster="MixedReleases",instance="new",version="0.8.0"}', values: 1x384}
      - {series: 'minidynamo_build_info{cluster="MixedReleases",instance="old",version="0.7.0"}', values: 1x384}
    promql_expr_test:
      - {eval_time: 16d, expr: *clusters_without_their_alert, exp_samples: []}

  - name: namespaces tell clusters apart, and all data nodes of one are gone
    interval: 1h
    input_series:
      - {series: 'minidynamo_shards{namespace="a"}', values: 12x1}
      - {series: 'minidynamo_shards{namespace="b"}', values: 12x1}
      - {series: 'minidynamo_replicas{namespace="b",state="leader"}', values: 12x1}
    promql_expr_test:
      - eval_time: 1h
        expr: group by (namespace) (ALERTS{alertstate="firing", alertname="MinidynamoShardsUnavailable"})
        exp_samples: [{labels: '{namespace="a"}', value: 1}]

  - name: histories pause only where there are some, and where no router reaches ZooKeeper
    interval: 1h
    input_series:
      - {series: 'minidynamo_zookeeper_connected{cluster="no histories",instance="router"}', values: 0x2}
      - {series: 'minidynamo_zookeeper_connected{cluster="one router",instance="cut off"}', values: 0x2}
      - {series: 'minidynamo_backup_lag_seconds{cluster="one router",instance="cut off",table="t"}', values: 900x2}
      - {series: 'minidynamo_zookeeper_connected{cluster="one router",instance="connected"}', values: 2x2}
      - {series: 'minidynamo_backup_lag_seconds{cluster="one router",instance="connected",table="t"}', values: 30x2}
      - {series: 'minidynamo_zookeeper_connected{cluster="all routers",instance="data node"}', values: 1x2}
      - {series: 'minidynamo_zookeeper_connected{cluster="all routers",instance="router"}', values: 0x2}
      - {series: 'minidynamo_backup_lag_seconds{cluster="all routers",instance="router",table="t"}', values: 900x2}
    promql_expr_test:
      - eval_time: 2h
        expr: group by (alertname, cluster) (ALERTS{alertstate="firing", alertname=~".*(Paused|BackupsBehind)"})
        exp_samples:
          - {labels: '{alertname="MinidynamoHistoriesPaused", cluster="all routers"}', value: 1}
          - {labels: '{alertname="MinidynamoBackupsBehind", cluster="all routers"}', value: 1}

  - name: there is no target at all
    interval: 1h
    promql_expr_test:
      - eval_time: 1h
        expr: group by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        exp_samples: [{labels: '{alertname="MinidynamoAbsent"}', value: 1}]
