# Cartwheel alerts. The scrape job must be named `cartwheel`. Each `runbook` names the entry of the manual that
# says how to respond.
#
# A failed scrape ends a node's series, which would restart `for`. `last_over_time` bridges the gap. Its range
# is shorter than `for`, so that the last sample of a stopped node cannot raise an alert by itself.
groups:
  # Nodes debounce these checks themselves, so `for` is used only where a brief failure is harmless.
  - name: cartwheel-health
    interval: 2s
    rules:
      - alert: CartwheelNodeNotServing
        expr: cartwheel_serves == 0 or up{job="cartwheel"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not serving requests"
          runbook: docs/operate/incidents.md#cartwheelnodenotserving
      - alert: CartwheelNoQuorum
        expr: cartwheel_health_check_failed{check="no_quorum"} == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot reach a quorum"
          runbook: docs/operate/incidents.md#cartwheelnoquorum
      - alert: CartwheelLinkBroken
        expr: cartwheel_health_check_failed{check="link_broken"} == 1
        labels: { severity: warning }
        annotations:
          summary: "a link between {{ $labels.instance }} and a running member works one way, or not at all"
          runbook: docs/operate/incidents.md#cartwheellinkbroken
      - alert: CartwheelDataLost
        expr: last_over_time(cartwheel_health_check_failed{check="data_lost"}[5m]) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reports lost data: all homes of a partition started empty"
          runbook: docs/operate/incidents.md#cartwheeldatalost
      - alert: CartwheelDiskHangs
        expr: cartwheel_health_check_failed{check="disk_hung"} == 1
        labels: { severity: critical }
        annotations:
          summary: "the disk of {{ $labels.instance }} is hung"
          runbook: docs/operate/incidents.md#cartwheeldiskhangs
      - alert: CartwheelStoreRefuses
        expr: cartwheel_health_check_failed{check=~"disk_full|disk_failing"} == 1
        labels: { severity: critical }
        annotations:
          summary: "the store of {{ $labels.instance }} is rejecting writes: {{ $labels.check }}"
          runbook: docs/operate/incidents.md#cartwheelstorerefuses
      - alert: CartwheelDiskFills
        expr: last_over_time(cartwheel_health_check_failed{check="disk_nearly_full"}[5m]) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "less than 10% of the disk of {{ $labels.instance }} is left for writes"
          runbook: docs/operate/incidents.md#cartwheeldiskfills
      - alert: CartwheelClocksDisagree
        expr: cartwheel_health_check_failed{check="clock_off"} == 1
        labels: { severity: warning }
        annotations:
          summary: "the clock of {{ $labels.instance }} disagrees with the other members"
          runbook: docs/operate/incidents.md#cartwheelclocksdisagree
      - alert: CartwheelCatchesUp
        expr: last_over_time(cartwheel_health_check_failed{check="catching_up"}[15m]) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been catching up for an hour"
          runbook: docs/operate/incidents.md#cartwheelcatchesup
      - alert: CartwheelCertificateInvalid
        expr: cartwheel_health_check_failed{check="certificate_invalid"} == 1
        labels: { severity: critical }
        annotations:
          summary: "a certificate of {{ $labels.instance }} is not valid"
          runbook: docs/operate/incidents.md#cartwheelcertificateinvalid
      - alert: CartwheelReloadFailed
        expr: cartwheel_health_check_failed{check="reload_failed"} == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot load its changed certificates, users or settings"
          runbook: docs/operate/incidents.md#cartwheelreloadfailed
      - alert: CartwheelSettingsDiffer
        expr: last_over_time(cartwheel_health_check_failed{check="settings_differ"}[3m]) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "the settings of {{ $labels.instance }} differ from those of another member"
          runbook: docs/operate/incidents.md#cartwheelsettingsdiffer
  - name: cartwheel
    rules:
      - alert: CartwheelRequestsFail
        expr: >
          sum by (instance) (rate(cartwheel_requests_total{outcome=~"timeout|quorum_unmet|overloaded|storage_failed|client_gone"}[5m]))
          / sum by (instance) (rate(cartwheel_requests_total[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "more than 1% of requests are failing on {{ $labels.instance }}"
          runbook: docs/operate/incidents.md#cartwheelrequestsfail
      - alert: CartwheelRequestsRefused
        # Even one client among many counts, because it fails for as long as nobody acts.
        expr: >
          sum by (instance, reason) (rate(cartwheel_requests_refused_total{
            reason=~"too_many_siblings|denied|invalid|no_such_type|wrong_type|counter_too_large|undecodable|failed"
          }[6m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing a client's requests: {{ $labels.reason }}"
          runbook: docs/operate/incidents.md#cartwheelrequestsrefused
      - alert: CartwheelConnectionsRefused
        expr: sum by (instance, reason) (rate(cartwheel_connections_refused_total{reason=~"tls|denied|invalid"}[6m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing a client's connections: {{ $labels.reason }}"
          runbook: docs/operate/incidents.md#cartwheelconnectionsrefused
      - alert: CartwheelRecordsDamaged
        expr: increase(cartwheel_records_damaged_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "records on the disk of {{ $labels.instance }} failed their checksums"
          runbook: docs/operate/incidents.md#cartwheelrecordsdamaged
      - alert: CartwheelFilesDamaged
        # A process that finds damage at startup never reports 0, so `increase` alone would miss it.
        expr: >
          increase(cartwheel_files_damaged_total[1h]) > 0
          or (cartwheel_files_damaged_total > 0 unless cartwheel_files_damaged_total offset 1h)
        labels: { severity: warning }
        annotations:
          summary: "files on the disk of {{ $labels.instance }} were damaged"
          runbook: docs/operate/incidents.md#cartwheelfilesdamaged
      - alert: CartwheelBackupOverdue
        # A node reports 0 until its first backup, for which it gets a day. Without `for`, no outage of a node
        # or of Prometheus can postpone the alert. A usable backup of the cluster also covers a member that it
        # lacks. A frequent job is overdue after about three of its intervals, but at least 30 minutes. The first
        # eight backups in two days do not count, because they may have been made by hand.
        expr: >
          (
            time() - (last_over_time(cartwheel_backup_timestamp_seconds[1h]) > 0) > 36 * 3600
            or (
              last_over_time(cartwheel_backup_timestamp_seconds[1h]) == 0
              and max_over_time(cartwheel_backup_timestamp_seconds[1d]) == 0
              and last_over_time(cartwheel_backup_timestamp_seconds[1d] offset 1d)
            )
          )
          unless on (instance) (
            last_over_time(cartwheel_cluster_backup_timestamp_seconds[1h])
            and on (cluster_name)
            time() - (last_over_time(cartwheel_cluster_backup_timestamp_seconds[1h]) > 0) <= 36 * 3600
          )
          or on (instance) (
            last_over_time(cartwheel_cluster_backup_timestamp_seconds[1h])
            and on (cluster_name) (
              time() - max by (cluster_name) (last_over_time(cartwheel_cluster_backup_timestamp_seconds[1h]) > 0)
              > clamp_min(
                3 * 2 * 86400 / (max by (cluster_name) (changes(cartwheel_cluster_backup_timestamp_seconds[2d])) - 8 > 0),
                1800
              )
            )
          )
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no recent backup"
          runbook: docs/operate/incidents.md#cartwheelbackupoverdue
      - alert: CartwheelScrubOverdue
        expr: time() - last_over_time(cartwheel_scrub_end_timestamp_seconds[12h]) > 7 * 86400
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not finished a scrub for days"
          runbook: docs/operate/incidents.md#cartwheelscruboverdue
      - alert: CartwheelStoreOutgrowsDisk
        expr: >
          deriv(cartwheel_store_bytes[6h]) * 3 * 86400
          > last_over_time(cartwheel_disk_free_bytes[15m]) - last_over_time(cartwheel_disk_needed_bytes[15m])
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "the store of {{ $labels.instance }} will fill its disk within three days"
          runbook: docs/operate/incidents.md#cartwheelstoreoutgrowsdisk
      - alert: CartwheelMergesLag
        expr: last_over_time(cartwheel_store_unmerged_flushes[5m]) > 20
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is throttling writes because table merges are behind"
          runbook: docs/operate/incidents.md#cartwheelmergeslag
      - alert: CartwheelHintsGrow
        expr: sum by (home) (last_over_time(cartwheel_hints[5m])) > 0 and sum by (home) (deriv(cartwheel_hints[15m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "hints for {{ $labels.home }} keep growing: it does not take its writes"
          runbook: docs/operate/incidents.md#cartwheelhintsgrow
      - alert: CartwheelMemberDown
        expr: max(last_over_time(cartwheel_peers_down[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "a node considers a member down"
          runbook: docs/operate/incidents.md#cartwheelmemberdown
      - alert: CartwheelSiblingsGrow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(cartwheel_siblings_bucket[15m]))) > 10
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "clients of {{ $labels.instance }} are not resolving siblings"
          runbook: docs/operate/incidents.md#cartwheelsiblingsgrow
      - alert: CartwheelLastWriteWins
        expr: increase(cartwheel_last_write_wins_buckets_total[1h]) > 0
        labels: { severity: info }
        annotations:
          summary: "a bucket was set to last_write_wins, which loses acknowledged writes"
          runbook: docs/operate/incidents.md#cartwheellastwritewins
      - alert: CartwheelKeysDrop
        expr: last_over_time(cartwheel_keys[3m]) < 0.5 * (max_over_time(cartwheel_keys[1h]) > 1000)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost more than half of its keys within an hour"
          runbook: docs/operate/incidents.md#cartwheelkeysdrop
      - alert: CartwheelMemoryFills
        expr: last_over_time(cartwheel_memory_bytes[3m]) > 0.9 * last_over_time(cartwheel_memory_limit_bytes[3m])
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is using more than 90% of its memory limit"
          runbook: docs/operate/incidents.md#cartwheelmemoryfills
      - alert: CartwheelCertificateExpires
        expr: cartwheel_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.subject }} in {{ $labels.file }} on {{ $labels.instance }} expires within 30 days"
          runbook: docs/operate/incidents.md#cartwheelcertificateexpires
      - alert: CartwheelCertificateExpiresNow
        expr: cartwheel_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.subject }} in {{ $labels.file }} on {{ $labels.instance }} expires within 3 days"
          runbook: docs/operate/incidents.md#cartwheelcertificateexpiresnow
      - alert: CartwheelUserCertificateExpires
        # A node knows only the certificates that it has seen since its start, so the latest of any node counts.
        expr: max by (user) (max_over_time(cartwheel_user_certificate_expiry_timestamp_seconds[1d])) - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "the certificate of the user {{ $labels.user }} expires within 30 days"
          runbook: docs/operate/incidents.md#cartwheelusercertificateexpires
      - alert: CartwheelDataQuarantined
        expr: last_over_time(cartwheel_quarantined_directories[15m]) > 0
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has set an old data directory aside"
          runbook: docs/operate/incidents.md#cartwheeldataquarantined
      - alert: CartwheelRequestsSlow
        expr: >
          sum by (instance) (rate(cartwheel_slow_requests_total[5m]))
          / sum by (instance) (rate(cartwheel_requests_total[5m])) > 0.05
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "more than 5% of requests are slow on {{ $labels.instance }}"
          runbook: docs/operate/incidents.md#cartwheelrequestsslow
