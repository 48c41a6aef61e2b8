# Alert rules for Prometheus: name this file under rule_files in the configuration of Prometheus. docs/operate/monitoring.md says what to do about each alarm.
groups:
  - name: robustmq
    rules:
      - alert: RobustmqDown
        expr: up{job="robustmq"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"

      - alert: RobustmqAlarm
        expr: robustmq_alarm{alarm!~"connector.*|archive.*"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "alarm {{ $labels.alarm }} at {{ $labels.instance }}"
          description: "`robustmq ctl alarms` says what is wrong and what to do."

      - alert: RobustmqDamagedData
        expr: robustmq_engine_damaged_ranges > 0 or robustmq_engine_damaged_places > 0
        labels:
          severity: critical
        annotations:
          summary: "stored data of {{ $labels.instance }} is damaged"
          description: "`robustmq ctl logs` shows where, /health/ready says more."

      - alert: RobustmqArchiveFails
        expr: robustmq_alarm{alarm="archive"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use an archive"
          description: "Messages stay on the local disk meanwhile. `robustmq ctl archive list` says why."

      - alert: RobustmqArchiveLags
        expr: robustmq_alarm{alarm="archive_lag"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "an archive lags at {{ $labels.instance }}"
          description: "`robustmq ctl archive list` shows the backlog."

      - alert: RobustmqConnectorFails
        expr: robustmq_alarm{alarm="connector"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "a connector fails at {{ $labels.instance }}"
          description: "`robustmq ctl alarms` names it."

      - alert: RobustmqConnectorLags
        expr: robustmq_alarm{alarm="connector_lag"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "a connector lags at {{ $labels.instance }}"
          description: "`robustmq ctl connectors list` shows the backlog."

      - alert: RobustmqMessagesMissed
        expr: sum by (instance, reason) (rate(robustmq_messages_dropped_total[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "subscribers at {{ $labels.instance }} miss messages: {{ $labels.reason }}"
          description: "`robustmq ctl events --kind message_dropped` names them."

      - alert: RobustmqSlowAcknowledgements
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(robustmq_acknowledgement_seconds_bucket[5m]))) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "publishers at {{ $labels.instance }} wait more than a second for acknowledgements"

      - alert: RobustmqLimitReached
        expr: sum by (instance, limit) (rate(robustmq_limits_reached_total[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "clients at {{ $labels.instance }} meet the limit {{ $labels.limit }} again and again"
          description: "docs/reference/limits.md has the key of each limit."
