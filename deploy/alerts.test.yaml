# Tests that each alert of alerts.yaml fires when it should. Run `promtool test rules alerts.test.yaml`.
rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  - name: a healthy cluster, where callers make mistakes and a partition has just changed its leader
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x60 }
      - { series: 'glyn_ready{instance="a"}', values: 1x60 }
      - { series: 'glyn_partitions_led{instance="a"}', values: 8x60 }
      - { series: 'glyn_partitions_without_leader{instance="a"}', values: 0 0 1 0x57 }
      - { series: 'glyn_replicas_missing{instance="a"}', values: 0x60 }
      - { series: 'glyn_command_errors_total{instance="a",code="INVALID_COMMAND"}', values: 0+600x60 }
      - { series: 'glyn_command_seconds_count{instance="a"}', values: 0+6000x60 }
      - { series: 'glyn_command_seconds_bucket{instance="a",le="0.05"}', values: 0+6000x60 }
      - { series: 'glyn_command_seconds_bucket{instance="a",le="+Inf"}', values: 0+6000x60 }
      - { series: 'glyn_leaderships_total{instance="a"}', values: 8x30 9x30 }
      - { series: 'glyn_disk_seconds_left{instance="a"}', values: 1e9x60 }
      - { series: 'glyn_disk_free_bytes{instance="a"}', values: 5e10x60 }
      - { series: 'glyn_disk_slow{instance="a"}', values: 0x60 }
      - { series: 'glyn_query_state{instance="a",query="balance",state="running"}', values: 1x60 }
      - { series: 'glyn_query_lag_seconds{instance="a",query="balance"}', values: 2x60 }
      - { series: 'glyn_promise_lost{instance="a",promise="copies",severity="warning"}', values: 0x60 }
      - { series: 'glyn_notes_needing_action{instance="a",promise="copies"}', values: 0x60 }
      # The clock of one of the three members, b, is wrong.
      - { series: 'glyn_clock_offset_seconds{instance="a",member="a"}', values: 0x60 }
      - { series: 'glyn_clock_offset_seconds{instance="a",member="b"}', values: 35x60 }
      - { series: 'glyn_clock_offset_seconds{instance="a",member="c"}', values: 0.02x60 }
    promql_expr_test:
      - { eval_time: 1h, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: two nodes see a note that needs action, and another note ends in time
    interval: 1m
    input_series:
      - { series: 'glyn_notes_needing_action{instance="a",promise="queries"}', values: 1x60 }
      - { series: 'glyn_notes_needing_action{instance="b",promise="queries"}', values: 1x60 }
      - { series: 'glyn_notes_needing_action{instance="a",promise="links"}', values: 1x20 0x39 }
    alert_rule_test:
      - { eval_time: 19m, alertname: GlynNoteNeedsAction, exp_alerts: [] }
      - eval_time: 31m
        alertname: GlynNoteNeedsAction
        exp_alerts:
          - exp_labels: { severity: warning, promise: queries }
            exp_annotations:
              summary: "The health check queries has a note that needs action"
              description: "Run `glyn-node status` on any node. It marks the note, and shows the fix. See docs/operate/health-checks.md#notes"

  - name: a node is down, and the quorum is lost
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="b"}', values: 0x60 }
      - { series: 'glyn_ready{instance="a"}', values: 0x60 }
      - { series: 'glyn_partitions_without_leader{instance="a"}', values: 33x60 }
      - { series: 'glyn_replicas_missing{instance="a"}', values: 66x60 }
      - { series: 'glyn_command_errors_total{instance="a",code="UNAVAILABLE"}', values: 0+38x60 }
      - { series: 'glyn_command_seconds_count{instance="a"}', values: 0+100x60 }
      - { series: 'glyn_command_seconds_bucket{instance="a",le="1"}', values: 0+62x60 }
      - { series: 'glyn_command_seconds_bucket{instance="a",le="10"}', values: 0+100x60 }
      - { series: 'glyn_command_seconds_bucket{instance="a",le="+Inf"}', values: 0+100x60 }
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x60 }
      # Other alerts cover this health check.
      - { series: 'glyn_promise_lost{instance="a",promise="members",severity="warning"}', values: 2x60 }
    alert_rule_test:
      - eval_time: 1m
        alertname: GlynPartitionsWithoutLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "33 partitions have no leader, and accept no commands"
              description: "They have probably lost their quorum. Start the unreachable nodes, which `glyn-node status` names. See docs/runbooks/quorum-loss.md"
      - eval_time: 12m
        alertname: GlynCommandsFail
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "38% of the commands fail"
              description: "Find the error codes with `sum by (code) (rate(glyn_command_errors_total[5m]))`, and run `glyn-node status`. See docs/runbooks/troubleshooting.md#commands-fail-or-are-slow"
    promql_expr_test:
      - eval_time: 59m
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="GlynNodeDown"}', value: 1 }
          - { labels: '{alertname="GlynNodeNotReady"}', value: 1 }
          - { labels: '{alertname="GlynPartitionsWithoutLeader"}', value: 1 }
          - { labels: '{alertname="GlynReplicasMissing"}', value: 1 }
          - { labels: '{alertname="GlynCommandsFail"}', value: 1 }
          - { labels: '{alertname="GlynCommandsSlow"}', value: 1 }

  - name: the database that holds the log is unreachable
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x10 }
      - { series: 'glyn_database_problem{instance="a",kind="unreachable"}', values: 1x10 }
      - { series: 'glyn_database_problem{instance="a",kind="halted"}', values: 0x10 }
      - { series: 'glyn_partitions_without_leader{instance="a"}', values: 33x10 }
      - { series: 'glyn_promise_lost{instance="a",promise="database",severity="critical"}', values: 1x10 }
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname, kind) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="GlynDatabaseFails",kind="unreachable"}', value: 1 }

  - name: all nodes are down
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x5 0x60 }
      - { series: 'up{job="glyn-node",instance="b"}', values: 1x5 0x60 }
      - { series: 'up{job="glyn-node",instance="c"}', values: 1x5 0x60 }
      - { series: 'glyn_partitions_without_leader{instance="a"}', values: 0x5 stale }
      - { series: 'glyn_ready{instance="a"}', values: 1x5 stale }
    alert_rule_test:
      - eval_time: 5m
        alertname: GlynAllNodesDown
        exp_alerts: []
      - eval_time: 10m
        alertname: GlynAllNodesDown
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "No node responds, or Prometheus has no targets in the job glyn-node"
              description: "Commands fail, and no other alert can fire. Check the scrape job, read the logs of the nodes, and start them. See docs/runbooks/troubleshooting.md#a-node-does-not-start-or-exits"

  - name: a health check without an alert of its own fails on two nodes
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x60 }
      - { series: 'glyn_promise_lost{instance="a",promise="copies",severity="warning"}', values: 0x5 2x60 }
      - { series: 'glyn_promise_lost{instance="b",promise="copies",severity="warning"}', values: 0x5 1x60 }
    alert_rule_test:
      - eval_time: 10m
        alertname: GlynPromiseLost
        exp_alerts:
          - exp_labels: { severity: warning, promise: copies }
            exp_annotations:
              summary: "The health check copies fails"
              description: "Run `glyn-node status` on any node. It shows the problem, the affected nodes and the fix. See docs/operate/health-checks.md"

  - name: everything else that can go wrong
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x60 }
      - { series: 'glyn_partitions_led{instance="a"}', values: 8x60 }
      - { series: 'glyn_leaderships_total{instance="a"}', values: 0+2x60 }
      - { series: 'nodejs_eventloop_lag_p99_seconds{job="glyn-node",instance="a"}', values: 0.8x60 }
      - { series: 'glyn_clock_offset_seconds{instance="b",member="a"}', values: -35x60 }
      - { series: 'glyn_clock_offset_seconds{instance="b",member="b"}', values: 0x60 }
      - { series: 'glyn_clock_offset_seconds{instance="b",member="c"}', values: -35x60 }
      - { series: 'glyn_certificate_end_seconds{instance="a"}', values: 200000x60 }
      - { series: 'glyn_certificate_end_seconds{instance="b"}', values: 900000x60 }
      - { series: 'glyn_disk_seconds_left{instance="a"}', values: 500000x60 }
      - { series: 'glyn_disk_free_bytes{instance="b"}', values: 1e8x60 }
      - { series: 'glyn_disk_slow{instance="b"}', values: 1x60 }
      - { series: 'glyn_query_state{instance="a",query="balance",state="retrying"}', values: 1x60 }
      - { series: 'glyn_query_lag_seconds{instance="a",query="balance"}', values: 0+60x60 }
      - { series: 'glyn_query_parked_entries{instance="a",query="mail"}', values: 1x60 }
      - {
          series: 'glyn_reaction_state{instance="a",kind="handler",name="letters",state="stopped"}',
          values: 1x60,
        }
      - { series: 'glyn_reaction_lag_seconds{instance="a",kind="handler",name="letters"}', values: 0+60x60 }
      - { series: 'glyn_handler_parked_events{instance="a",name="mail"}', values: 1x60 }
      - { series: 'glyn_process_refused_commands{instance="a",name="savings"}', values: 2x60 }
      - { series: 'glyn_process_refused_commands{instance="b",name="savings"}', values: 2x60 }
      - { series: 'glyn_consumer_lag_seconds{instance="a",name="invoices"}', values: 0+60x60 }
      - { series: 'glyn_consumer_parked_events{instance="a",name="invoices"}', values: 1x60 }
      - { series: 'glyn_aggregates_quarantined{instance="a"}', values: 1x60 }
    promql_expr_test:
      - eval_time: 1h
        expr: count by (alertname) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="GlynLeadersChange"}', value: 1 }
          - { labels: '{alertname="GlynEventLoopSlow"}', value: 1 }
          - { labels: '{alertname="GlynClockOff"}', value: 1 }
          - { labels: '{alertname="GlynCertificateEnds"}', value: 1 }
          - { labels: '{alertname="GlynDiskFull"}', value: 2 }
          - { labels: '{alertname="GlynDiskSlow"}', value: 1 }
          - { labels: '{alertname="GlynQueryFails"}', value: 1 }
          - { labels: '{alertname="GlynQueryBehind"}', value: 1 }
          - { labels: '{alertname="GlynQueryParked"}', value: 1 }
          - { labels: '{alertname="GlynReactionFails"}', value: 1 }
          - { labels: '{alertname="GlynReactionBehind"}', value: 1 }
          - { labels: '{alertname="GlynHandlerParked"}', value: 1 }
          - { labels: '{alertname="GlynProcessRefused"}', value: 1 }
          - { labels: '{alertname="GlynConsumerBehind"}', value: 1 }
          - { labels: '{alertname="GlynConsumerParked"}', value: 1 }
          - { labels: '{alertname="GlynAggregatesQuarantined"}', value: 1 }

  - name: one answer always fails, one fails for a few callers, and one has failed once
    interval: 1m
    input_series:
      - { series: 'up{job="glyn-node",instance="a"}', values: 1x20 }
      - { series: 'glyn_query_answer_failing{instance="a",query="portal",question="always"}', values: 1x20 }
      - { series: 'glyn_query_answer_failing{instance="a",query="portal",question="few"}', values: 0x20 }
      - { series: 'glyn_query_answer_failing{instance="a",query="portal",question="once"}', values: 0x20 }
      - {
          series: 'glyn_query_answer_errors_total{instance="a",query="portal",question="always"}',
          values: 0+60x20,
        }
      - {
          series: 'glyn_query_answer_errors_total{instance="a",query="portal",question="few"}',
          values: 0+2x20,
        }
      - {
          series: 'glyn_query_answer_errors_total{instance="a",query="portal",question="once"}',
          values: 1x20,
        }
    promql_expr_test:
      - eval_time: 15m
        expr: 'count by (alertname, question) (ALERTS{alertstate="firing"})'
        exp_samples:
          - { labels: '{alertname="GlynAnswerFails",question="always"}', value: 1 }
          - { labels: '{alertname="GlynAnswerFails",question="few"}', value: 1 }

  - name: a handler is paused for ten minutes
    interval: 1m
    input_series:
      - {
          series: 'glyn_reaction_waiting{instance="a",kind="handler",name="charge",reason="paused"}',
          values: 1x10,
        }
      - {
          series: 'glyn_reaction_waiting{instance="b",kind="handler",name="charge",reason="paused"}',
          values: 1x10,
        }
      - {
          series: 'glyn_reaction_waiting{instance="a",kind="handler",name="mail",reason="call"}',
          values: 1x10,
        }
    promql_expr_test:
      - expr: count by (name) (ALERTS{alertname="GlynHandlerPaused",alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{name="charge"}', value: 1 }

  - name: the archive is unreachable for an hour
    interval: 1m
    input_series:
      - {
          series: 'glyn_promise_lost{instance="a",promise="archive",severity="warning"}',
          values: 0x10 1x60 0x10,
        }
      - { series: 'glyn_promise_lost{instance="b",promise="archive",severity="warning"}', values: 0x80 }
    alert_rule_test:
      - { eval_time: 14m, alertname: GlynArchiveBehind, exp_alerts: [] }
      - eval_time: 20m
        alertname: GlynArchiveBehind
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The archive or its key copy lacks the newest data"
              description: "`glyn-node status` shows the lag and its cause. The missing data stays on the nodes, and is copied once the cause is fixed. See docs/runbooks/archive-faults.md"
      - { eval_time: 20m, alertname: GlynPromiseLost, exp_alerts: [] }
      - { eval_time: 75m, alertname: GlynArchiveBehind, exp_alerts: [] }

  - name: writes are stopped for half an hour
    interval: 1m
    input_series:
      - { series: 'glyn_promise_lost{instance="a",promise="writes",severity="warning"}', values: 1x30 0x10 }
      - { series: 'glyn_promise_lost{instance="b",promise="writes",severity="warning"}', values: 1x30 0x10 }
      - { series: 'glyn_reaction_waiting{instance="b",name="mail",reason="paused"}', values: 1x30 0x10 }
      - { series: 'glyn_reaction_lag_seconds{instance="b",name="mail"}', values: 0+60x30 0x10 }
      - { series: 'glyn_consumer_lag_seconds{instance="a",name="ledger"}', values: 0+60x30 0x10 }
    alert_rule_test:
      - { eval_time: 25m, alertname: GlynHandlerPaused, exp_alerts: [] }
      - { eval_time: 25m, alertname: GlynReactionBehind, exp_alerts: [] }
      - { eval_time: 25m, alertname: GlynConsumerBehind, exp_alerts: [] }
      - { eval_time: 4m, alertname: GlynWritesStopped, exp_alerts: [] }
      - eval_time: 10m
        alertname: GlynWritesStopped
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "An operator has stopped the writes of the cluster"
              description: "Run `glyn-node resume-writes`, unless a regrouped cluster has replaced this one. In that case, stop these nodes. See docs/operate/health-checks.md"
      - { eval_time: 10m, alertname: GlynPromiseLost, exp_alerts: [] }
      - { eval_time: 35m, alertname: GlynWritesStopped, exp_alerts: [] }

  - name: the readers of a cluster lag while its stopped predecessor is still scraped
    interval: 1m
    input_series:
      - { series: 'glyn_promise_lost{instance="old",promise="writes",severity="warning"}', values: 1x30 }
      - { series: 'glyn_reaction_lag_seconds{instance="old",name="mail"}', values: 7200x30 }
      - { series: 'glyn_consumer_lag_seconds{instance="old",name="ledger"}', values: 7200x30 }
      - { series: 'glyn_promise_lost{instance="new",promise="writes",severity="warning"}', values: 0x30 }
      - { series: 'glyn_reaction_waiting{instance="new",name="mail",reason="paused"}', values: 1x30 }
      - { series: 'glyn_reaction_lag_seconds{instance="new",name="mail"}', values: 600x30 }
      - { series: 'glyn_consumer_lag_seconds{instance="new",name="ledger"}', values: 600x30 }
    alert_rule_test:
      - eval_time: 25m
        alertname: GlynHandlerPaused
        exp_alerts:
          - exp_labels: { severity: warning, name: mail }
            exp_annotations:
              summary: "The reaction mail is paused"
              description: "An operator, a restore or a recovery has paused it. `glyn-node status` shows which. Resume it with `glyn-node handlers resume mail`, a process manager with `processes resume`, or a restored cluster with `resume`. See docs/runbooks/troubleshooting.md#a-handler-or-process-manager-is-stalled"
      - eval_time: 25m
        alertname: GlynReactionBehind
        exp_alerts:
          - exp_labels: { severity: warning, instance: new, name: mail }
            exp_annotations:
              summary: "The reaction mail on new lags by 10m 0s"
              description: "It is too slow for the rate of events, is paused, or is stalled on a failed event. `glyn-node status` shows which. See docs/runbooks/troubleshooting.md#a-handler-or-process-manager-is-stalled"
      - eval_time: 25m
        alertname: GlynConsumerBehind
        exp_alerts:
          - exp_labels: { severity: warning, name: ledger }
            exp_annotations:
              summary: "The consumer ledger lags by 10m 0s"
              description: "`glyn-node consumers` shows the last error, and when a worker last polled. Start or add workers. See docs/connect/consumers.md#monitoring-and-limits"

  - name: the backup job has stopped, and one node does not know of the last backup yet
    interval: 1m
    input_series:
      - { series: 'glyn_last_backup_timestamp_seconds{instance="a"}', values: 0x3100 }
      - { series: 'glyn_last_backup_timestamp_seconds{instance="b"}', values: 3600x3100 }
      - {
          series: 'glyn_promise_lost{instance="a",promise="backups",severity="warning"}',
          values: 0x2940 1x160,
        }
    alert_rule_test:
      - { eval_time: 49h, alertname: GlynBackupOld, exp_alerts: [] }
      - eval_time: 51h
        alertname: GlynBackupOld
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: "The newest backup is 2d 2h 0m 0s old"
              description: "Check the scheduled job that runs `glyn-node backup`, and make a backup now. See docs/operate/backups.md#backups-every-night"

  - name: runs are stopped on two nodes, and one provider is down for long and another only briefly
    interval: 1m
    input_series:
      - { series: 'glyn_workflow_runs{instance="a",name="settle",state="stopped"}', values: 2x20 }
      - { series: 'glyn_workflow_runs{instance="b",name="settle",state="stopped"}', values: 1x20 }
      - { series: 'glyn_workflow_runs{instance="a",name="settle",state="failing"}', values: 0x10 5x5 0x5 }
      - { series: 'glyn_workflow_runs{instance="a",name="fulfil",state="stopped"}', values: 0x20 }
      - { series: 'glyn_workflow_runs{instance="a",name="fulfil",state="failing"}', values: 4x20 }
    alert_rule_test:
      - eval_time: 15m
        alertname: GlynRunsStopped
        exp_alerts:
          - exp_labels: { severity: warning, name: settle }
            exp_annotations:
              summary: "3 runs of the workflow settle are stopped"
              description: "A bug, or code that does not fit a run, has stopped them. `glyn-node status` shows the reason. Deploy corrected code or roll back, and they continue. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"
      - eval_time: 15m
        alertname: GlynStepsFail
        exp_alerts:
          - exp_labels: { severity: warning, name: fulfil }
            exp_annotations:
              summary: "4 runs of the workflow fulfil have a failing step"
              description: "`glyn-node status` shows the step and its last error. Fix the cause, and the step is retried automatically. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"

  - name: one unknown outcome is old, one is new, and one is the first run that its node has ended
    interval: 1m
    input_series:
      - {
          series: 'glyn_calls_refused_total{instance="a",kind="workflow",name="old",end="failed"}',
          values: 1x100,
        }
      - {
          series: 'glyn_calls_refused_total{instance="a",kind="workflow",name="old",end="rejected"}',
          values: 0+1x100,
        }
      - {
          series: 'glyn_calls_refused_total{instance="a",kind="step",name="old pay",end="failed"}',
          values: 0+1x100,
        }
      - {
          series: 'glyn_calls_refused_total{instance="a",kind="workflow",name="new",end="failed"}',
          values: 0x50 1x50,
        }
      - {
          series: 'glyn_calls_refused_total{instance="a",kind="workflow",name="first",end="failed"}',
          values: _x50 1x50,
        }
    alert_rule_test:
      - eval_time: 1h
        alertname: GlynRunOutcomeUnknown
        exp_alerts:
          - exp_labels: { severity: warning, name: first }
            exp_annotations:
              summary: "A run of the workflow first has failed with an unknown outcome"
              description: "It gave up on a step that may have taken effect, such as a payment. Ask the provider before you repeat or undo it. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"
          - exp_labels: { severity: warning, name: new }
            exp_annotations:
              summary: "A run of the workflow new has failed with an unknown outcome"
              description: "It gave up on a step that may have taken effect, such as a payment. Ask the provider before you repeat or undo it. See docs/runbooks/troubleshooting.md#a-workflow-needs-attention"
      - { eval_time: 90m, alertname: GlynRunOutcomeUnknown, exp_alerts: [] }
