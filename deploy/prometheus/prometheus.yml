# Every agent exports the whole cluster. Scrape two or three, so that one may fail.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - priomon.rules.yml

scrape_configs:
  - job_name: priomon
    authorization:
      credentials_file: http.token  # holds the read password, which `priomon up` shows, or a read token
    static_configs:
      - targets: [10.0.0.1:7947, 10.0.0.2:7947]
