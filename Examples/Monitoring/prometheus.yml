# Scrapes a service, a single cluster and the machines of a multi-host cluster. Keep the jobs that you need.
# The alert rules expect job names that begin with "borealis".
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # borealis serve /srv/rds; copy /srv/rds/metrics-token to a file that Prometheus can read.
  - job_name: borealis-service
    authorization:
      credentials_file: /etc/prometheus/borealis-token
    static_configs:
      - targets: ["127.0.0.1:7480"]

  # borealis up /srv/shop --metrics 9187, or borealis host with --metrics ADDRESS:9187
  - job_name: borealis-cluster
    static_configs:
      - targets: ["127.0.0.1:9187"]

  # borealis node with --metrics ADDRESS:9188
  - job_name: borealis-node
    static_configs:
      - targets: ["db1:9188", "db2:9188", "db3:9188"]
