# Prometheus alert rules. Add this file to rule_files. See docs/operate/monitoring.md for how to respond to each alarm.
groups:
  - name: robustmq
    rules:
      - alert: RobustmqDown
        expr: up{job="robustmq"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} is not responding"

      - alert: RobustmqAlarm
        expr: robustmq_alarm{alarm!~"connector.*|archive.*|backup|trial|zone_quorum|group_load"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "alarm {{ $labels.alarm }} at {{ $labels.instance }}"
          description: "`robustmq ctl alarms` shows the cause and the remedy."

      - alert: RobustmqDamagedData
        expr: robustmq_engine_damaged_ranges > 0 or robustmq_engine_damaged_places > 0
        labels:
          severity: critical
        annotations:
          summary: "corrupt data on {{ $labels.instance }}"
          description: "`robustmq ctl message-logs` shows the affected ranges; see also /health/ready."

      - alert: RobustmqSettingsDiffer
        expr: robustmq_alarm{alarm="settings"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} differs from its cluster in a setting that deletes data"
          description: "Retention may be suspended. `robustmq ctl config diff` shows the keys."

      - alert: RobustmqZoneHoldsQuorum
        expr: max by (job) (robustmq_alarm{alarm="zone_quorum"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "one zone holds a quorum of a replicated group"
          description: "Losing that zone would stop the group and may lose messages. `robustmq ctl alarms` names the zone."

      - alert: RobustmqGroupNeedsSplit
        expr: robustmq_alarm{alarm="group_load"} == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "a busy group saturates {{ $labels.instance }} while another node has CPU time to spare"
          description: "`robustmq ctl alarms` names the group and the command that splits it."

      - alert: RobustmqSplitFails
        expr: rate(robustmq_split_errors_total[2m]) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a split keeps failing on {{ $labels.instance }}"
          description: "Backups are refused until it ends. `robustmq ctl cluster splits` shows the error."

      - alert: RobustmqArchiveFails
        expr: robustmq_alarm{alarm="archive"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use an archive"
          description: "Messages stay on the local disk meanwhile. `robustmq ctl archive list` shows the error."

      # The alarm compares the age with backup.interval, which Prometheus does not know.
      - alert: RobustmqBackupIsOld
        expr: max by (job) (robustmq_backup_age_seconds) and max by (job) (robustmq_alarm{alarm="backup"}) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "there has been no recovery point for {{ $value | humanizeDuration }}"
          description: "A restore would lose everything since. `robustmq ctl backups status` shows the cause."

      - alert: RobustmqReadersBlocked
        expr: robustmq_alarm{alarm="blocked_readers"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "consumers on {{ $labels.instance }} wait at a lost or corrupt message"
          description: "`robustmq ctl alarms` names the log. Restore the data, or run `robustmq ctl message-logs remove-damaged`."

      - alert: RobustmqArchiveLags
        expr: robustmq_alarm{alarm="archive_lag"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "an archive is lagging on {{ $labels.instance }}"
          description: "`robustmq ctl archive list` shows the backlog."

      - alert: RobustmqConnectorFails
        expr: robustmq_alarm{alarm="connector"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "a connector is failing on {{ $labels.instance }}"
          description: "`robustmq ctl alarms` identifies the connector."

      - alert: RobustmqSiteSilent
        expr: robustmq_alarm{alarm="site_silent"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a site has no contact with the hub {{ $labels.instance }}"
          description: "`robustmq ctl links list` shows which."

      - alert: RobustmqSiteLink
        expr: robustmq_alarm{alarm="site_link"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a link is down, has lost messages or has a cloned edge on {{ $labels.instance }}"
          description: "`robustmq ctl links list` shows which."

      - alert: RobustmqConnectorLags
        expr: robustmq_alarm{alarm="connector_lag"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "a connector is lagging on {{ $labels.instance }}"
          description: "`robustmq ctl connectors list` shows the backlog."

      - alert: RobustmqMessagesMissed
        expr: sum by (instance, reason) (rate(robustmq_messages_dropped_total[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is dropping messages: {{ $labels.reason }}"
          description: "`robustmq ctl events --kind message_dropped` lists the affected subscribers."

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
          summary: "clients at {{ $labels.instance }} repeatedly hit the limit {{ $labels.limit }}"
          description: "docs/reference/limits.md has the key of each limit."

      - alert: RobustmqQueueWithoutConsumers
        expr: max by (vhost, queue) (robustmq_amqp_queue_messages_ready) > 1000 and max by (vhost, queue) (robustmq_amqp_queue_consumers) == 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "queue {{ $labels.queue }} in {{ $labels.vhost }} has a backlog and no consumers"
          description: "Start its consumers, or exclude the queue from this rule if it only delays or parks messages."

      - alert: RobustmqQueueBacklog
        expr: max by (vhost, queue) (robustmq_amqp_queue_messages_ready) > 100000
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "queue {{ $labels.queue }} in {{ $labels.vhost }} has {{ $value }} ready messages"
          description: "Retention never removes queued messages, so the backlog can fill the disk. See `robustmq ctl queues list --sort depth`."

      - alert: RobustmqDeadLetterBacklog
        expr: max by (vhost, queue) (robustmq_amqp_queue_dead_letters_pending) > 1000
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "queue {{ $labels.queue }} in {{ $labels.vhost }} has {{ $value }} dead letters waiting to be forwarded"
          description: "Check that its dead letter exchange routes to a queue that is not full."

      - alert: RobustmqUnnamedQueueBacklog
        expr: sum by (job) (robustmq_amqp_messages_ready + robustmq_amqp_dead_letters_pending) > 1000 and max by (job) (robustmq_scrape_anonymous) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "queues have a backlog of {{ $value }} messages, and the rules for single queues cannot see which"
          description: "See `robustmq ctl queues list --sort depth`. Give the scrape job a viewer's API key to get the series of each queue."

      - alert: RobustmqAmqpPublishersBlocked
        expr: robustmq_amqp_connections_blocked > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "AMQP publishers are blocked on {{ $labels.instance }}"
          description: "`robustmq ctl alarms` shows which node is short of disk space or memory."
