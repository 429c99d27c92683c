# Alerts for a cluster of Ringload. docs/monitor.md tells what to do for each.
# A scraper without a token gets no labels with paths, so no rule may depend on them.
groups:
  - name: ringload
    rules:
      - alert: RingloadNoLeader
        expr: max by (job) (ringload_raft_is_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No peer of {{ $labels.job }} leads.
          description: Cached files are served. Loads, rules and members cannot change.

      - alert: RingloadNoQuorum
        expr: ringload_raft_voters_reachable * 2 <= ringload_raft_voters
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} reaches too few voters for a quorum.'
          description: Start the peers that are missing, or fix the network between them.

      - alert: RingloadQuorumAtRisk
        # Of the leader, which has a link to every voter. The value is the number of voters that may fail.
        expr: >-
          (ringload_raft_voters_reachable - floor(ringload_raft_voters / 2) - 1)
          and ringload_raft_voters_reachable < ringload_raft_voters and ringload_raft_is_leader == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A voter of {{ $labels.job }} is unreachable, and the quorum survives {{ $value }} more failures.
          description: Start the voter, or add a peer, which takes its vote.

      - alert: RingloadPeerDown
        expr: up{job=~".*ringload.*"} == 0 or on (instance) ringload_peers{state="down"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A peer is down, as {{ $labels.instance }} reports.
          description: Its data is repaired from the other copies, or fetched again from the store.

      - alert: RingloadAilment
        expr: ringload_ailment == 1
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.kind }} for {{ or $labels.subject "a directory or store" }}.'
          description: ringload doctor says what to do.

      - alert: RingloadDirectoryFailed
        expr: ringload_directory_failed == 1
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not use {{ or $labels.directory "a directory" }}, because its disk fails.'

      - alert: RingloadDirectoryFull
        expr: ringload_directory_full == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ or $labels.directory "a directory" }} on {{ $labels.instance }} has too little free space.

      - alert: RingloadProtectedDataFillsCache
        expr: ringload_cache_protected_bytes / (ringload_cache_capacity_bytes > 0) >= 0.8
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Snapshots and pins take {{ $value | humanizePercentage }} of the cache of {{ $labels.instance }}.
          description: Loads fail when it is full. ringload cache usage names the snapshots that nobody reads.

      - alert: RingloadStoreUnreachable
        expr: ringload_mount_reachable == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} cannot use {{ or $labels.mount "a store" }}.'
          description: Cached files are served. Loads wait and then fail.

      - alert: RingloadFilesFail
        # The second part covers files that fail between the start of a peer and its first scrape.
        expr: >-
          increase(ringload_load_files_total{state="failed"}[10m]) > 0
          or (ringload_load_files_total{state="failed"} > 0
          and on (job, instance) time() - ringload_process_start_time_seconds < 600)
        labels: { severity: warning }
        annotations:
          summary: Files could not be loaded, as {{ $labels.instance }} reports.
          description: ringload job list --job-state FAILED shows the loads and their reasons.

      - alert: RingloadPathBehind
        # Every peer reports every schedule, and one that is cut off has old news.
        expr: min by (job, schedule, path) (ringload_schedule_behind) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The schedule of {{ or $labels.path "a path" }} is behind.
          description: Readers may get old files. ringload job list shows why its last run failed.

      - alert: RingloadKeptPathShort
        expr: max by (job, path, snapshot) (ringload_kept_path_state{state="short"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'A snapshot of {{ or $labels.path "a directory" }} has lost data that the cluster cannot restore.'
          description: ringload doctor names the reason.

      - alert: RingloadSnapshotLost
        expr: max by (job, path, snapshot) (ringload_snapshot_files_at_risk{state="lost"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: No reachable peer has {{ $value }} files of {{ if $labels.path }}snapshot {{ $labels.snapshot }} of {{ $labels.path }}{{ else }}snapshots{{ end }}.
          description: Start the peers that are down. If they are permanently lost, make a new snapshot.

      - alert: RingloadSnapshotSingleCopy
        expr: max by (job, path, snapshot) (ringload_snapshot_files_at_risk{state="single_copy"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value }} files of {{ if $labels.path }}snapshot {{ $labels.snapshot }} of {{ $labels.path }}{{ else }}snapshots{{ end }} are down to one copy.'
          description: The store may not have them any more. Add a peer, or make room in the caches.

      - alert: RingloadCertificateEnds
        expr: >-
          ringload_tls_certificate_expiry_seconds > 0
          and ringload_tls_certificate_expiry_seconds - time() < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in less than two weeks.
          description: A new one is taken from its file without a restart.
