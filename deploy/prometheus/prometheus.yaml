# A configuration of Prometheus for the three nodes of `cartwheel dev`. For your cluster, replace the targets.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  # The alerts and the dashboard need this name.
  - job_name: cartwheel
    static_configs:
      - targets: ["127.0.0.1:8098", "127.0.0.1:8108", "127.0.0.1:8118"]
    # With security on, use the https addresses, and a user with the permission cartwheel.admin:
    # scheme: https
    # tls_config: { ca_file: ca.pem }
    # basic_auth: { username: prometheus, password_file: password }
