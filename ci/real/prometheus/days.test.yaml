# Tests the alerts that take days to fire, which would be slow to evaluate every minute.
rule_files: [../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 6h
tests:
  - interval: 6h
    input_series:
      - { series: 'cartwheel_scrub_end_timestamp_seconds{instance="bad"}', values: 0x44 }
      - { series: 'cartwheel_scrub_end_timestamp_seconds{instance="good"}', values: 0+21600x44 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelScrubOverdue",alertstate="firing"})
        eval_time: 11d
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 6h
    input_series:
      - { series: 'cartwheel_backup_timestamp_seconds{instance="bad"}', values: 0x8 }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="good"}', values: 0x4 86400x3 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelBackupOverdue",alertstate="firing"})
        eval_time: 2d
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  # Failed scrapes postpone neither alert.
  - interval: 6h
    input_series:
      - { series: 'cartwheel_scrub_end_timestamp_seconds{instance="bad"}', values: 0x42 stale 0 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelScrubOverdue",alertstate="firing"})
        eval_time: 11d
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 6h
    input_series:
      - { series: 'cartwheel_backup_timestamp_seconds{instance="old"}', values: 1x4 stale _ _ 1 }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="never"}', values: 0x3 stale _ _ _ 0 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelBackupOverdue",alertstate="firing"})
        eval_time: 2d
        exp_samples: [{ labels: '{instance="old"}', value: 1 }, { labels: '{instance="never"}', value: 1 }]
  # The alert stays during a failed scrape. New nodes, new disks and former members do not raise it.
  - interval: 30m
    input_series:
      - { series: 'cartwheel_backup_timestamp_seconds{instance="bad"}', values: 43199x95 stale }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="good"}', values: 43201x96 }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="new"}', values: _x50 0x46 }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="new-disk"}', values: 1x60 0x35 }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="left"}', values: 1x70 stale }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="left-without"}', values: 0x70 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelBackupOverdue",alertstate="firing"})
        eval_time: 2d
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  # A recent backup covers a member that was down, but not another cluster.
  - interval: 30m
    input_series:
      - { series: 'cartwheel_backup_timestamp_seconds{instance="was-down"}', values: 1x144 }
      - { series: 'cartwheel_backup_timestamp_seconds{instance="other"}', values: 1x144 }
      - { series: 'cartwheel_cluster_backup_timestamp_seconds{cluster_name="a",instance="was-up"}', values: 86400x144 }
      - { series: 'cartwheel_cluster_backup_timestamp_seconds{cluster_name="a",instance="was-down"}', values: 1x144 }
      - { series: 'cartwheel_cluster_backup_timestamp_seconds{cluster_name="b",instance="other"}', values: 1x144 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelBackupOverdue",alertstate="firing"})
        eval_time: 2d
        exp_samples: [{ labels: '{instance="other"}', value: 1 }]
      - expr: count by (instance) (ALERTS{alertname="CartwheelBackupOverdue",alertstate="firing"})
        eval_time: 3d
        exp_samples: [{ labels: '{instance="other"}', value: 1 }, { labels: '{instance="was-down"}', value: 1 }]
  # A frequent job is overdue soon, a few backups by hand raise no expectation, and a nightly job has its 36 hours.
  - interval: 5m
    input_series:
      - series: 'cartwheel_cluster_backup_timestamp_seconds{cluster_name="a",instance="stopped"}'
        values: 0+300x564 169200x12
      - { series: 'cartwheel_cluster_backup_timestamp_seconds{cluster_name="b",instance="runs"}', values: 0+300x576 }
      - series: 'cartwheel_cluster_backup_timestamp_seconds{cluster_name="c",instance="by-hand"}'
        values: 1x300 90000+300x5 91500x270
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelBackupOverdue",alertstate="firing"})
        eval_time: 2d
        exp_samples: [{ labels: '{instance="stopped"}', value: 1 }]
