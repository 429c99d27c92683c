# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a cluster in order
    interval: 1m
    input_series:
      - { series: 'ringload_raft_is_leader{job="ringload",instance="a"}', values: '1x60' }
      - { series: 'ringload_raft_is_leader{job="ringload",instance="b"}', values: '0x60' }
      - { series: 'ringload_raft_voters{job="ringload",instance="a"}', values: '3x60' }
      - { series: 'ringload_raft_voters_reachable{job="ringload",instance="a"}', values: '3x60' }
      - { series: 'up{job="ringload",instance="a"}', values: '1x60' }
      - { series: 'ringload_peers{job="ringload",instance="a",state="down"}', values: '0x60' }
      - { series: 'ringload_directory_failed{instance="a",directory="/d"}', values: '0x60' }
      - { series: 'ringload_directory_full{instance="a",directory="/d"}', values: '0x60' }
      - { series: 'ringload_mount_reachable{instance="a",mount="s3://b"}', values: '1x60' }
      - { series: 'ringload_load_files_total{instance="a",state="failed"}', values: '7x60' }
      - { series: 'ringload_process_start_time_seconds{instance="a"}', values: '0x60' }
      - { series: 'ringload_load_files_total{instance="a",state="loaded"}', values: '0+9x60' }
      - { series: 'ringload_tls_certificate_expiry_seconds{instance="a"}', values: '0x60' }
      - { series: 'ringload_tls_certificate_expiry_seconds{instance="b"}', values: '2000000x60' }
      - { series: 'ringload_schedule_behind{instance="a",path="s3://b/late"}', values: '0x46 1x14' }
      - { series: 'ringload_schedule_behind{instance="a",path="s3://b/d"}', values: '0x60' }
      - { series: 'ringload_schedule_behind{instance="cut",path="s3://b/d"}', values: '1x60' }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 50m, exp_samples: [] }

  - name: one of three voters stays away
    interval: 1m
    input_series:
      - { series: 'ringload_raft_is_leader{job="ringload",instance="a"}', values: '1x60' }
      - { series: 'ringload_raft_voters{job="ringload",instance="a"}', values: '3x60' }
      - { series: 'ringload_raft_voters_reachable{job="ringload",instance="a"}', values: '2x60' }
    alert_rule_test:
      - alertname: RingloadQuorumAtRisk
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: warning, job: ringload, instance: a }
            exp_annotations:
              summary: A voter of ringload is unreachable, and the quorum survives 0 more failures.
              description: Start the voter, or add a peer, which takes its vote.

  - name: a disk hangs
    interval: 1m
    input_series:
      - { series: 'ringload_ailment{instance="a",kind="disk_hangs",subject="/d"}', values: '_ 1' }
    alert_rule_test:
      - alertname: RingloadAilment
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, kind: disk_hangs, subject: /d }
            exp_annotations:
              summary: a reports disk_hangs for /d.
              description: ringload doctor says what to do.

  - name: everything at once
    interval: 1m
    input_series:
      - { series: 'ringload_raft_is_leader{job="ringload",instance="a"}', values: '0x60' }
      - { series: 'ringload_raft_voters{instance="a"}', values: '2x60' }
      - { series: 'ringload_raft_voters_reachable{instance="a"}', values: '1x60' }
      - { series: 'up{job="ringload",instance="c"}', values: '0x60' }
      - { series: 'ringload_directory_failed{instance="a",directory="/d"}', values: '1x60' }
      - { series: 'ringload_directory_full{instance="a",directory="/d"}', values: '1x60' }
      - { series: 'ringload_mount_reachable{instance="a",mount="s3://b"}', values: '0x60' }
      - { series: 'ringload_ailment{instance="a",kind="disk_full",subject="/d"}', values: '1x60' }
      - { series: 'ringload_load_files_total{instance="a",state="failed"}', values: '0x45 3x15' }
      - { series: 'ringload_tls_certificate_expiry_seconds{instance="b"}', values: '1000000x60' }
      - { series: 'ringload_schedule_behind{instance="a",path="s3://b/d"}', values: '1x60' }
      - { series: 'ringload_schedule_behind{instance="b",path="s3://b/d"}', values: '1x60' }
      - { series: 'ringload_kept_path_state{path="s3://b/d",state="short"}', values: '1x60' }
      - { series: 'ringload_kept_path_state{path="s3://b/e",state="whole"}', values: '1x60' }
      - series: 'ringload_snapshot_files_at_risk{path="s3://b/d",snapshot="1",state="lost"}'
        values: '2x60'
      - series: 'ringload_snapshot_files_at_risk{path="s3://b/d",snapshot="1",state="single_copy"}'
        values: '7x60'
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="RingloadNoLeader"}', value: 1 }
          - { labels: '{alertname="RingloadNoQuorum"}', value: 1 }
          - { labels: '{alertname="RingloadPeerDown"}', value: 1 }
          - { labels: '{alertname="RingloadAilment"}', value: 1 }
          - { labels: '{alertname="RingloadDirectoryFailed"}', value: 1 }
          - { labels: '{alertname="RingloadDirectoryFull"}', value: 1 }
          - { labels: '{alertname="RingloadStoreUnreachable"}', value: 1 }
          - { labels: '{alertname="RingloadFilesFail"}', value: 1 }
          - { labels: '{alertname="RingloadPathBehind"}', value: 1 }
          - { labels: '{alertname="RingloadKeptPathShort"}', value: 1 }
          - { labels: '{alertname="RingloadSnapshotLost"}', value: 1 }
          - { labels: '{alertname="RingloadSnapshotSingleCopy"}', value: 1 }
          - { labels: '{alertname="RingloadCertificateEnds"}', value: 1 }

  - name: protected data fills one cache, and other data fills the second
    interval: 1m
    input_series:
      - { series: 'ringload_cache_capacity_bytes{instance="a"}', values: '100x60' }
      - { series: 'ringload_cache_protected_bytes{instance="a"}', values: '79x29 85x30' }
      - { series: 'ringload_cache_capacity_bytes{instance="b"}', values: '100x60' }
      - { series: 'ringload_cache_bytes{instance="b"}', values: '100x60' }
      - { series: 'ringload_cache_protected_bytes{instance="b"}', values: '50x60' }
      - { series: 'ringload_cache_capacity_bytes{instance="c"}', values: '0x60' }
      - { series: 'ringload_cache_protected_bytes{instance="c"}', values: '10x60' }
    alert_rule_test:
      - { alertname: RingloadProtectedDataFillsCache, eval_time: 40m, exp_alerts: [] }
      - alertname: RingloadProtectedDataFillsCache
        eval_time: 50m
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: Snapshots and pins take 85% of the cache of a.
              description: Loads fail when it is full. ringload cache usage names the snapshots that nobody reads.

  - name: files fail before the first scrape of a peer
    interval: 1m
    input_series:
      - { series: 'ringload_load_files_total{instance="a",state="failed"}', values: '_x20 2x40' }
      - { series: 'ringload_process_start_time_seconds{instance="a"}', values: '_x20 1170x40' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 21m
        exp_samples: [{ labels: '{alertname="RingloadFilesFail"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 35m, exp_samples: [] }
