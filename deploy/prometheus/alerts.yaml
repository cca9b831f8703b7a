# Alerts for the metrics of Cartwheel, which Prometheus must collect in a job with the name `cartwheel`. docs/operate/monitoring.md explains
# each alert, and what to do.
groups:
  # The nodes decide these checks, and keep them from flapping. Only those that may fail for a while without harm wait with `for`.
  - name: cartwheel-health
    interval: 2s
    rules:
      - alert: CartwheelNodeNotServing
        expr: cartwheel_serves == 0 or up{job="cartwheel"} == 0
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} takes no requests" }
      - alert: CartwheelNoQuorum
        expr: cartwheel_health_check_failed{check="no_quorum"} == 1
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.instance }} reaches too few members for its requests" }
      - alert: CartwheelDiskHangs
        expr: cartwheel_health_check_failed{check="disk_hung"} == 1
        labels: { severity: critical }
        annotations: { summary: "the disk of {{ $labels.instance }} completes no writes" }
      - alert: CartwheelStoreRefuses
        expr: cartwheel_health_check_failed{check=~"disk_full|disk_failing"} == 1
        labels: { severity: critical }
        annotations: { summary: "the store of {{ $labels.instance }} takes no writes: {{ $labels.check }}" }
      - alert: CartwheelDiskFills
        expr: cartwheel_health_check_failed{check="disk_nearly_full"} == 1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "less than a tenth of the disk of {{ $labels.instance }} is left for writes" }
      - alert: CartwheelClocksDisagree
        expr: cartwheel_health_check_failed{check="clock_off"} == 1
        labels: { severity: warning }
        annotations: { summary: "the clock of {{ $labels.instance }} disagrees with those of the other members" }
      - alert: CartwheelCatchesUp
        expr: cartwheel_health_check_failed{check="catching_up"} == 1
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has lacked some of its data for an hour" }
  - name: cartwheel
    rules:
      - alert: CartwheelRequestsFail
        expr: >
          sum by (instance) (rate(cartwheel_requests_total{outcome=~"timeout|quorum_unmet|overloaded|storage_failed|client_gone"}[5m]))
          / sum by (instance) (rate(cartwheel_requests_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "more than one request in a hundred fails at {{ $labels.instance }}" }
      - alert: CartwheelRecordsDamaged
        expr: increase(cartwheel_records_damaged_total[1h]) > 0
        labels: { severity: warning }
        annotations: { summary: "records on the disk of {{ $labels.instance }} fail their checksums" }
      - alert: CartwheelFilesDamaged
        # A process that finds damage while it starts never reports 0.
        expr: >
          increase(cartwheel_files_damaged_total[1h]) > 0
          or (cartwheel_files_damaged_total > 0 unless cartwheel_files_damaged_total offset 1h)
        labels: { severity: warning }
        annotations: { summary: "files on the disk of {{ $labels.instance }} were damaged" }
      - alert: CartwheelScrubOverdue
        expr: time() - cartwheel_scrub_end_timestamp_seconds > 7 * 86400
        for: 3d
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has not checked its files for days" }
      - alert: CartwheelStoreOutgrowsDisk
        expr: deriv(cartwheel_store_bytes[6h]) * 3 * 86400 > cartwheel_disk_free_bytes - cartwheel_disk_needed_bytes
        for: 1h
        labels: { severity: warning }
        annotations: { summary: "the store of {{ $labels.instance }} will fill its disk within three days" }
      - alert: CartwheelMergesLag
        expr: cartwheel_store_unmerged_flushes > 20
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} slows down writes, because its merges are behind" }
      - alert: CartwheelHintsGrow
        expr: sum by (home) (cartwheel_hints) > 0 and sum by (home) (deriv(cartwheel_hints[15m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations: { summary: "hints for {{ $labels.home }} grow: it has been away for long" }
      - alert: CartwheelMemberDown
        expr: max(cartwheel_peers_down) > 0
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "a member is held to be dead by all others" }
      - alert: CartwheelSiblingsGrow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(cartwheel_siblings_bucket[15m]))) > 10
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "clients of {{ $labels.instance }} do not reconcile what they read" }
      - alert: CartwheelLastWriteWins
        expr: increase(cartwheel_last_write_wins_buckets_total[1h]) > 0
        labels: { severity: info }
        annotations: { summary: "a bucket lets clocks decide: acknowledged writes are lost there" }
      - alert: CartwheelKeysDrop
        expr: cartwheel_keys < 0.5 * (max_over_time(cartwheel_keys[1h]) > 1000)
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has less than half of the keys that it had within the last hour" }
      - alert: CartwheelMemoryFills
        expr: cartwheel_memory_bytes > 0.9 * cartwheel_memory_limit_bytes
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} uses more than nine tenths of the memory that it can get" }
      - alert: CartwheelCertificateExpires
        expr: cartwheel_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.subject }} in {{ $labels.file }} on {{ $labels.instance }} has less than 30 days left" }
      - alert: CartwheelCertificateExpiresNow
        expr: cartwheel_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: { severity: critical }
        annotations: { summary: "{{ $labels.subject }} in {{ $labels.file }} on {{ $labels.instance }} has less than 3 days left" }
      - alert: CartwheelRequestsSlow
        expr: >
          sum by (instance) (rate(cartwheel_slow_requests_total[5m]))
          / sum by (instance) (rate(cartwheel_requests_total[5m])) > 0.05
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "more than one request in twenty is slow at {{ $labels.instance }}" }
