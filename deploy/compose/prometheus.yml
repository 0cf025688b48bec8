# Prometheus' configuration for cluster.yml. The alert rules and the dashboard group by the label `cluster`.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: trimaran
    static_configs:
      - targets:
          - controller-1:9093
          - controller-2:9093
          - controller-3:9093
          - broker-1:8082
          - broker-2:8082
          - broker-3:8082
        labels:
          cluster: compose
