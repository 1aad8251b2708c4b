# Alerts for Prometheus. Add this file to `rule_files`, and scrape GET /metrics of each node with a job named glyn-node.
# The credentials file holds the token that `glyn-node token create prometheus --may metrics` prints:
#   scrape_configs:
#     - job_name: glyn-node
#       authorization: { credentials_file: /etc/prometheus/glyn-http-token }
#       static_configs: [{ targets: ["10.0.0.1:8080", "10.0.0.2:8080", "10.0.0.3:8080"] }]
groups:
  - name: glyn-node
    rules:
      - alert: GlynAllNodesDown
        expr: sum(up{job="glyn-node"}) == 0 or absent(up{job="glyn-node"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No node responds, or Prometheus has no targets in the job glyn-node"
          description: "Commands fail, and no other alert can fire. Check the scrape job, read the logs of the nodes, and start them. See docs/runbooks/troubleshooting.md#a-node-does-not-start-or-exits"
      - alert: GlynNodeDown
        expr: up{job="glyn-node"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The node {{ $labels.instance }} does not respond"
          description: "Restart the node, or replace it. One more failure can stop partitions. See docs/runbooks/node-and-disk-faults.md#replace-a-node"
      - alert: GlynNodeNotReady
        expr: glyn_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The node {{ $labels.instance }} is running, but is not ready"
          description: "GET /readyz on that node returns the reason, and `glyn-node status` shows the fix. See docs/operate/production.md#liveness-and-readiness"
      - alert: GlynPartitionsWithoutLeader
        expr: max(glyn_partitions_without_leader) > 0 unless on () max(glyn_database_problem) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader, and accept no commands"
          description: "They have probably lost their quorum. Start the unreachable nodes, which `glyn-node status` names. See docs/runbooks/quorum-loss.md"
      - alert: GlynDatabaseFails
        expr: sum by (kind) (glyn_database_problem) > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes cannot commit to the database: {{ $labels.kind }}"
          description: "`glyn-node status` on such a node shows the error and the fix. See docs/runbooks/database.md"
      - alert: GlynReplicasMissing
        expr: max(glyn_replicas_missing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} replicas cannot be reached"
          description: "One more failure can stop partitions. Restart or replace the unreachable node, which `glyn-node status` names. See docs/runbooks/node-and-disk-faults.md#replace-a-node"
      - alert: GlynCommandsFail
        expr: |
          sum(rate(glyn_command_errors_total{code!~"INVALID_.*|UNKNOWN_.*|NON_POSITIVE_ARGUMENT|MESSAGE_TOO_LARGE|SUBJECT_FORGOTTEN"}[5m]))
          / sum(rate(glyn_command_seconds_count[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the commands fail"
          description: "Find the error codes with `sum by (code) (rate(glyn_command_errors_total[5m]))`, and run `glyn-node status`. See docs/runbooks/troubleshooting.md#commands-fail-or-are-slow"
      - alert: GlynCommandsSlow
        expr: histogram_quantile(0.99, sum by (le) (rate(glyn_command_seconds_bucket[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 latency of commands is {{ $value | humanizeDuration }}"
          description: "Check the disks first, because each command waits for an fsync on a quorum. Then check the network and the CPU load. See docs/runbooks/troubleshooting.md#commands-fail-or-are-slow"
      - alert: GlynLeadersChange
        expr: sum(increase(glyn_leaderships_total[30m])) > 5 * sum(glyn_partitions_led)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Partitions change their leaders too often"
          description: "Look for a bad network, a slow disk or an overloaded CPU. `glyn-node explain` shows the reasons for the last changes. See docs/runbooks/troubleshooting.md#members-cannot-reach-each-other"
      - alert: GlynEventLoopSlow
        expr: nodejs_eventloop_lag_p99_seconds{job="glyn-node"} > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 event loop delay of {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: "The CPU is overloaded, or aggregate code is slow. Give the node more CPU time, or find the slow command in the dashboard's Speed view. See docs/operate/sizing.md"
      - alert: GlynClockOff
        expr: abs(quantile by (instance) (0.5, glyn_clock_offset_seconds)) > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the majority by {{ $value | humanizeDuration }}"
          description: "Synchronise the clock, for example with chrony or systemd-timesyncd. Until then, events get wrong timestamps, and timers fire early or late. See docs/operate/routine-operations.md#clocks"
      - alert: GlynDiskFull
        expr: glyn_disk_seconds_left < 7 * 86400 or glyn_disk_free_bytes < 1e9
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full soon"
          description: "A node exits when its disk is full. Free up space, or enlarge the disk. See docs/runbooks/node-and-disk-faults.md#disk-full-failing-or-slow"
      - alert: GlynDiskSlow
        expr: glyn_disk_slow == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "The disk may be failing, and other nodes lead meanwhile. `glyn_store_sync_seconds` shows when it began. Check the disk for errors, and replace it if necessary. See docs/runbooks/node-and-disk-faults.md#a-slow-disk"
      - alert: GlynCertificateEnds
        expr: glyn_certificate_end_seconds - time() < 3 * 86400
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Renew the certificate, because clients refuse an expired one. The node reloads the files automatically. See docs/operate/security.md#tls-certificates"
      - alert: GlynQueryFails
        expr: glyn_query_state{state=~"retrying|stopped|failed"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The query {{ $labels.query }} on {{ $labels.instance }} is in the state {{ $labels.state }}"
          description: "`glyn-node queries` shows the last error. Fix the query file, which the node reloads automatically. See docs/runbooks/troubleshooting.md#a-read-model-is-stale-or-wrong"
      - alert: GlynQueryBehind
        expr: glyn_query_lag_seconds > 300
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The query {{ $labels.query }} on {{ $labels.instance }} lags by {{ $value | humanizeDuration }}"
          description: "`glyn-node queries` shows its speed and its last error. See docs/runbooks/troubleshooting.md#a-read-model-is-stale-or-wrong"
      - alert: GlynQueryParked
        expr: glyn_query_parked_entries > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The query {{ $labels.query }} on {{ $labels.instance }} has parked {{ $value }} failed entries"
          description: "List them with `glyn-node queries parked {{ $labels.query }}`. Fix the cause, and then retry or drop them. See docs/runbooks/failed-events.md#queries"
      - alert: GlynAnswerFails
        # The second condition finds a busy question that fails for a few of its callers.
        expr: glyn_query_answer_failing == 1 or increase(glyn_query_answer_errors_total[10m]) >= 10
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The query {{ $labels.query }} on {{ $labels.instance }} fails to answer {{ $labels.question }}"
          description: "`glyn-node status` shows the error, and the log has its stack trace. Fix the query file, which the node reloads automatically. See docs/operate/monitoring.md#failing-answers"
      - alert: GlynReactionFails
        expr: glyn_reaction_state{state=~"retrying|stopped|failed"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The reaction {{ $labels.name }} on {{ $labels.instance }} is in the state {{ $labels.state }}"
          description: "`glyn-node status` shows the last error and the fix. See docs/runbooks/troubleshooting.md#a-handler-or-process-manager-is-stalled"
      # Stopped writes silence this alert and those for lag only on the stopped nodes, because a successor may run beside them.
      - alert: GlynHandlerPaused
        expr: max by (name) (glyn_reaction_waiting{reason="paused"} unless on (instance) glyn_promise_lost{promise="writes"} > 0) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The reaction {{ $labels.name }} is paused"
          description: "An operator, a restore or a recovery has paused it. `glyn-node status` shows which. Resume it with `glyn-node handlers resume {{ $labels.name }}`, a process manager with `processes resume`, or a restored cluster with `resume`. See docs/runbooks/troubleshooting.md#a-handler-or-process-manager-is-stalled"
      - alert: GlynReactionBehind
        expr: glyn_reaction_lag_seconds > 300 unless on (instance) glyn_promise_lost{promise="writes"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The reaction {{ $labels.name }} on {{ $labels.instance }} lags by {{ $value | humanizeDuration }}"
          description: "It is too slow for the rate of events, is paused, or is stalled on a failed event. `glyn-node status` shows which. See docs/runbooks/troubleshooting.md#a-handler-or-process-manager-is-stalled"
      - alert: GlynHandlerParked
        expr: sum by (name) (glyn_handler_parked_events) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The handler or activity {{ $labels.name }} has parked {{ $value }} failed events"
          description: "List them with `glyn-node handlers parked {{ $labels.name }}`. Fix the cause, and then retry or drop them. See docs/runbooks/failed-events.md#handlers-and-consumers"
      - alert: GlynProcessRefused
        expr: max by (name) (glyn_process_refused_commands) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The process manager {{ $labels.name }} has {{ $value }} refused commands or parked events"
          description: "List them with `glyn-node processes refused {{ $labels.name }}`. Fix the cause, and then retry or drop them. See docs/runbooks/failed-events.md#refused-commands"
      - alert: GlynRunsStopped
        expr: sum by (name) (glyn_workflow_runs{state="stopped"}) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} runs of the workflow {{ $labels.name }} are stopped"
          description: "A bug, or code that does not fit a run, has stopped them. `glyn-node status` shows the reason. Deploy corrected code or roll back, and they continue. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"
      - alert: GlynStepsFail
        expr: sum by (name) (glyn_workflow_runs{state="failing"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} runs of the workflow {{ $labels.name }} have a failing step"
          description: "`glyn-node status` shows the step and its last error. Fix the cause, and the step is retried automatically. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"
      # The second condition finds a node's first failure, which begins the series and is therefore no increase.
      - alert: GlynRunOutcomeUnknown
        expr: |
          sum by (name) (increase(glyn_calls_refused_total{kind="workflow",end="failed"}[30m])) > 0
          or sum by (name) (glyn_calls_refused_total{kind="workflow",end="failed"} unless glyn_calls_refused_total offset 30m) > 0
        labels: { severity: warning }
        annotations:
          summary: "A run of the workflow {{ $labels.name }} has failed with an unknown outcome"
          description: "It gave up on a step that may have taken effect, such as a payment. Ask the provider before you repeat or undo it. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"
      - alert: GlynConsumerBehind
        expr: max by (name) (glyn_consumer_lag_seconds unless on (instance) glyn_promise_lost{promise="writes"} > 0) > 300
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The consumer {{ $labels.name }} lags by {{ $value | humanizeDuration }}"
          description: "`glyn-node consumers` shows the last error, and when a worker last polled. Start or add workers. See docs/connect/consumers.md#monitoring-and-limits"
      - alert: GlynConsumerParked
        expr: max by (name) (glyn_consumer_parked_events) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The consumer {{ $labels.name }} has parked {{ $value }} failed events"
          description: "List them with `glyn-node consumers parked {{ $labels.name }}`. Fix the cause, and then retry or drop them. See docs/connect/consumers.md#errors-and-parked-events"
      - alert: GlynBackupOld
        # The `backups` health check decides when a backup is overdue, from the interval between the last two.
        expr: time() - max(glyn_last_backup_timestamp_seconds) and on () max(glyn_promise_lost{promise="backups"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The newest backup is {{ $value | humanizeDuration }} old"
          description: "Check the scheduled job that runs `glyn-node backup`, and make a backup now. See docs/operate/backups.md#backups-every-night"
      - alert: GlynArchiveBehind
        expr: max(glyn_promise_lost{promise="archive"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The archive or its key copy lacks the newest data"
          description: "`glyn-node status` shows the lag and its cause. The missing data stays on the nodes, and is copied once the cause is fixed. See docs/runbooks/archive-faults.md"
      - alert: GlynWritesStopped
        expr: max(glyn_promise_lost{promise="writes"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An operator has stopped the writes of the cluster"
          description: "Run `glyn-node resume-writes`, unless a regrouped cluster has replaced this one. In that case, stop these nodes. See docs/operate/health-checks.md"
      - alert: GlynAggregatesQuarantined
        expr: glyn_aggregates_quarantined > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} aggregates on {{ $labels.instance }} are quarantined, and accept no commands"
          description: "Their history cannot be read. `glyn-node status` names them, and shows the fix. See docs/build/event-versions.md#quarantine-the-history-does-not-match-the-code"
      # Such a note fails no health check. If you accept its risk, silence the alert for its label `promise`.
      - alert: GlynNoteNeedsAction
        expr: max by (promise) (glyn_notes_needing_action) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The health check {{ $labels.promise }} has a note that needs action"
          description: "Run `glyn-node status` on any node. It marks the note, and shows the fix. See docs/operate/health-checks.md#notes"
      # Covers every health check that has no alert of its own above, including checks that later releases add. The alert takes the
      # severity of the check. `glyn-node status --json` lists the checks under `promises`.
      - alert: GlynPromiseLost
        expr: |
          max by (promise, severity) (
            glyn_promise_lost{promise!~"commands|database|members|clocks|disk-space|aggregates|process-commands|queries|questions|reactions|backups|archive|writes"}
          ) > 0
        for: 3m
        annotations:
          summary: "The health check {{ $labels.promise }} fails"
          description: "Run `glyn-node status` on any node. It shows the problem, the affected nodes and the fix. See docs/operate/health-checks.md"
