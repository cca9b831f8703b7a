# Tests that a failed scrape does not restart an alert's `for`. The node `bad` misses one just before the
# check. The node `gone` stops after one bad sample, which must not raise the alert.
rule_files: [../../../deploy/prometheus/alerts.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'cartwheel_serves{instance="bad",job="cartwheel"}', values: 0 stale 0 }
      - { series: 'up{instance="bad",job="cartwheel"}', values: 1 0 1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelNodeNotServing",alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="disk_nearly_full"}', values: 1x8 stale 1 }
      - { series: 'cartwheel_health_check_failed{instance="gone",check="disk_nearly_full"}', values: 1 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelDiskFills",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="catching_up"}', values: 1x58 stale 1 }
      - { series: 'cartwheel_health_check_failed{instance="gone",check="catching_up"}', values: 1 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelCatchesUp",alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="settings_differ"}', values: 1x3 stale 1 }
      - { series: 'cartwheel_health_check_failed{instance="gone",check="settings_differ"}', values: 1 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelSettingsDiffer",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_health_check_failed{instance="bad",check="data_lost"}', values: 1 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelDataLost",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_store_bytes{instance="bad"}', values: 0+3x68 stale 210 }
      - { series: 'cartwheel_disk_needed_bytes{instance="bad"}', values: 50x68 stale 50 }
      - { series: 'cartwheel_disk_free_bytes{instance="bad"}', values: 10000x68 stale 10000 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelStoreOutgrowsDisk",alertstate="firing"})
        eval_time: 70m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_store_unmerged_flushes{instance="bad"}', values: 21x8 stale 21 }
      - { series: 'cartwheel_store_unmerged_flushes{instance="gone"}', values: 21 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelMergesLag",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_hints{instance="bad",home="n3"}', values: 0+1x38 stale 40 }
    promql_expr_test:
      - expr: count by (home) (ALERTS{alertname="CartwheelHintsGrow",alertstate="firing"})
        eval_time: 40m
        exp_samples: [{ labels: '{home="n3"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_peers_down{instance="bad"}', values: 1x8 stale 1 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelMemberDown",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_keys{instance="bad"}', values: 5000 2000x3 stale 2000 }
      - { series: 'cartwheel_keys{instance="gone"}', values: 5000 2000 stale }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelKeysDrop",alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_memory_bytes{instance="bad"}', values: 91x3 stale 91 }
      - { series: 'cartwheel_memory_limit_bytes{instance="bad"}', values: 100x3 stale 100 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelMemoryFills",alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_requests_total{instance="bad",outcome="timeout"}', values: 0+5x8 stale 50 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelRequestsFail",alertstate="firing"})
        eval_time: 10m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_requests_total{instance="bad"}', values: 0+100x18 stale 2000 }
      - { series: 'cartwheel_slow_requests_total{instance="bad"}', values: 0+6x18 stale 120 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelRequestsSlow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
  - interval: 1m
    input_series:
      - { series: 'cartwheel_siblings_bucket{instance="bad",le="10.0"}', values: 0+90x18 stale 1800 }
      - { series: 'cartwheel_siblings_bucket{instance="bad",le="25.0"}', values: 0+100x18 stale 2000 }
      - { series: 'cartwheel_siblings_bucket{instance="bad",le="+Inf"}', values: 0+100x18 stale 2000 }
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CartwheelSiblingsGrow",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{instance="bad"}', value: 1 }]
