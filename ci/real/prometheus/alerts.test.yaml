# Tests for `promtool test rules`. Each alert must fire for the node `bad`, but not for `good`, which stays
# just within the threshold.
rule_files: [../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'cartwheel_serves{instance="bad"}', values: 0x5 }
      - { series: 'cartwheel_serves{instance="good"}', values: 1x5 }
      - { series: 'up{job="cartwheel",instance="gone"}', values: 0x5 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelNodeNotServing",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }, { labels: '{instance="gone"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_requests_total{instance="bad",outcome="ok"}', values: 0+100x15 }
      - { series: 'cartwheel_requests_total{instance="good",outcome="ok"}', values: 0+100x15 }
      - { series: 'cartwheel_requests_total{instance="bad",outcome="timeout"}', values: 0+5x15 }
      - { series: 'cartwheel_requests_total{instance="good",outcome="timeout"}', values: 0+0.5x15 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelRequestsFail",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="no_quorum"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="no_quorum"}', values: 0x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelNoQuorum",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="link_broken"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="link_broken"}', values: 0x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelLinkBroken",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="disk_hung"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="disk_hung"}', values: 0x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelDiskHangs",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="disk_full"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="bad",check="disk_failing"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="disk_full"}', values: 0x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelStoreRefuses",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 2 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_records_damaged_total{instance="bad"}', values: 0 0 1 }
      - { series: 'cartwheel_records_damaged_total{instance="good"}', values: 0x2 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelRecordsDamaged",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_files_damaged_total{instance="bad"}', values: 1x2 }
      - { series: 'cartwheel_files_damaged_total{instance="good"}', values: 0x2 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelFilesDamaged",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="disk_nearly_full"}', values: 1x14 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="disk_nearly_full"}', values: 0x7 1x7 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelDiskFills",alertstate="firing"})
        eval_time: 14m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_store_bytes{instance="bad"}', values: 0+3x120 }
      - { series: 'cartwheel_store_bytes{instance="good"}', values: 0+2x120 }
      - { series: 'cartwheel_disk_needed_bytes{instance="bad"}', values: 50x120 }
      - { series: 'cartwheel_disk_needed_bytes{instance="good"}', values: 50x120 }
      - { series: 'cartwheel_disk_free_bytes{instance="bad"}', values: 10000x120 }
      - { series: 'cartwheel_disk_free_bytes{instance="good"}', values: 10000x120 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelStoreOutgrowsDisk",alertstate="firing"})
        eval_time: 2h
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_store_unmerged_flushes{instance="bad"}', values: 21x15 }
      - { series: 'cartwheel_store_unmerged_flushes{instance="good"}', values: 20x15 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelMergesLag",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_hints{home="bad"}', values: 1+1x40 }
      - { series: 'cartwheel_hints{home="good"}', values: 9x40 }
    promql_expr_test:
      - expr: count by (home) (ALERTS{alertname="CartwheelHintsGrow",alertstate="firing"})
        eval_time: 40m
        exp_samples: [{ labels: '{home="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_peers_down{instance="bad"}', values: 0 1x14 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelMemberDown",alertstate="firing"})
        eval_time: 15m
        exp_samples: [{ labels: "{}", value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_siblings_bucket{instance="bad",le="10.0"}', values: 0+90x20 }
      - { series: 'cartwheel_siblings_bucket{instance="good",le="10.0"}', values: 0+100x20 }
      - { series: 'cartwheel_siblings_bucket{instance="bad",le="25.0"}', values: 0+100x20 }
      - { series: 'cartwheel_siblings_bucket{instance="good",le="25.0"}', values: 0+100x20 }
      - { series: 'cartwheel_siblings_bucket{instance="bad",le="+Inf"}', values: 0+100x20 }
      - { series: 'cartwheel_siblings_bucket{instance="good",le="+Inf"}', values: 0+100x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelSiblingsGrow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_last_write_wins_buckets_total{instance="bad"}', values: 0 0 1 }
      - { series: 'cartwheel_last_write_wins_buckets_total{instance="good"}', values: 1x2 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelLastWriteWins",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_keys{instance="bad"}', values: 5000 2000x9 }
      - { series: 'cartwheel_keys{instance="good"}', values: 5000 3000x9 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelKeysDrop",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_memory_limit_bytes{instance="bad"}', values: 100x10 }
      - { series: 'cartwheel_memory_limit_bytes{instance="good"}', values: 100x10 }
      - { series: 'cartwheel_memory_bytes{instance="bad"}', values: 91x10 }
      - { series: 'cartwheel_memory_bytes{instance="good"}', values: 89x10 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelMemoryFills",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="clock_off"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="clock_off"}', values: 0x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelClocksDisagree",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="catching_up"}', values: 1x70 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="catching_up"}', values: 0x35 1x35 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelCatchesUp",alertstate="firing"})
        eval_time: 70m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{instance="bad"}', values: 2500000x1 }
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{instance="good"}', values: 2700000x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelCertificateExpires",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{instance="bad"}', values: 250000x1 }
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{instance="good"}', values: 270000x1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelCertificateExpiresNow",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_requests_total{instance="bad"}', values: 0+100x20 }
      - { series: 'cartwheel_requests_total{instance="good"}', values: 0+100x20 }
      - { series: 'cartwheel_slow_requests_total{instance="bad"}', values: 0+6x20 }
      - { series: 'cartwheel_slow_requests_total{instance="good"}', values: 0+4x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelRequestsSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="certificate_invalid"}', values: 1x6 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="certificate_invalid"}', values: 0x6 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelCertificateInvalid",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="reload_failed"}', values: 1x6 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="reload_failed"}', values: 0x6 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelReloadFailed",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="settings_differ"}', values: 1x6 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="settings_differ"}', values: 0x6 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelSettingsDiffer",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="data_lost"}', values: 1x1 }
      - { series: 'cartwheel_health_check_failed{instance="good",check="data_lost"}', values: 1 0 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelDataLost",alertstate="firing",severity="critical"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_requests_refused_total{instance="bad",reason="too_many_siblings"}', values: 0+1x20 }
      - { series: 'cartwheel_requests_refused_total{instance="bad",reason="denied"}', values: 0x4 1x4 2x4 3x4 4x4 }
      - { series: 'cartwheel_requests_refused_total{instance="good",reason="denied"}', values: 0 9x19 }
      - { series: 'cartwheel_requests_refused_total{instance="good",reason="key_modified"}', values: 0+9x20 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelRequestsRefused",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 2 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_connections_refused_total{instance="bad",reason="tls"}', values: 0+1x20 }
      - { series: 'cartwheel_connections_refused_total{instance="good",reason="tls"}', values: 0 9x19 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelConnectionsRefused",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_user_certificate_expiry_timestamp_seconds{instance="n1",user="bad"}', values: 2500000x2 }
      - { series: 'cartwheel_user_certificate_expiry_timestamp_seconds{instance="n1",user="good"}', values: 2500000x2 }
      - { series: 'cartwheel_user_certificate_expiry_timestamp_seconds{instance="n2",user="good"}', values: 2600000x2 }
    promql_expr_test:
      - expr: count by (user) (ALERTS{alertname="CartwheelUserCertificateExpires",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{user="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_quarantined_directories{instance="bad"}', values: 1x2 }
      - { series: 'cartwheel_quarantined_directories{instance="good"}', values: 0x2 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelDataQuarantined",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
