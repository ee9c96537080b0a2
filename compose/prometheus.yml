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
    # The brokers of the profile `cluster`. A name resolves only while its broker runs, so without them no target is down.
    dns_sd_configs:
      - names: [cluster, cluster-2, cluster-3]
        type: A
        port: 9644
        refresh_interval: 5s
    relabel_configs:
      - source_labels: [__meta_dns_name]
        regex: (.+)
        target_label: instance
        replacement: $1:9644
  # The broker of the profile `secure`, which also generates the token.
  - job_name: oncelog-secure
    authorization:
      credentials_file: /run/metrics/token
    dns_sd_configs:
      - names: [secure]
        type: A
        port: 9644
        refresh_interval: 5s
    relabel_configs:
      - {target_label: instance, replacement: "secure:9644"}
      # The alerts and the dashboards select this job.
      - {target_label: job, replacement: oncelog}
  - job_name: prometheus
    static_configs:
      - targets: ["localhost:9090"]
