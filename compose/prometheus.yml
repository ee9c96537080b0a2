global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - alerts/*.rules.yml
  - alerts/*.recording.yml

scrape_configs:
  - job_name: oncelog
    static_configs:
      - targets: ["oncelog:9644"]
    # The broker of the profile `cluster`. Its name resolves only while it runs, so without it there is no target that is down.
    dns_sd_configs:
      - names: [cluster]
        type: A
        port: 9644
        refresh_interval: 5s
    relabel_configs:
      - source_labels: [__meta_dns_name]
        regex: (.+)
        target_label: instance
        replacement: $1:9644
  - job_name: prometheus
    static_configs:
      - targets: ["localhost:9090"]
