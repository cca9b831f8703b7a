# Scrapes the three nodes of `cartwheel dev`. Replace the targets for your own cluster.
global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [alerts.yaml]
scrape_configs:
  # The alerts and the dashboard depend on this name.
  - job_name: cartwheel
    static_configs:
      - targets: ["127.0.0.1:8098", "127.0.0.1:8108", "127.0.0.1:8118"]
    # With security on, use the https addresses and a user with the cartwheel.monitor permission:
    # scheme: https
    # tls_config: { ca_file: ca.pem }
    # basic_auth: { username: prometheus, password_file: password }
