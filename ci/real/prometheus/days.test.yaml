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
