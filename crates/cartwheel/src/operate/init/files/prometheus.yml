# A configuration for a Prometheus that watches only Cartwheel. For an existing one, copy the folder `cartwheel` beside
# its configuration, and add the rule file and the job to that.
global:
  scrape_interval: 5s
  evaluation_interval: 15s

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["localhost:9093"]

rule_files: [cartwheel/alerts.yaml]

scrape_configs:
  # The alerts and the dashboard depend on this name.
  - job_name: cartwheel
    scheme: https
    tls_config:
      ca_file: cartwheel/ca.pem
      cert_file: cartwheel/prometheus.pem
      key_file: cartwheel/prometheus.key
    file_sd_configs:
      - files: [cartwheel/targets.yaml]
