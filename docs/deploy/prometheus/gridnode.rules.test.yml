# Checks that each alert fires only when it should: promtool test rules gridnode.rules.test.yml
rule_files: [gridnode.rules.yml]
evaluation_interval: 1m
tests:
  - name: a healthy site without peers raises no alerts
    interval: 1m
    input_series:
      - { series: 'up{job="gridnode",instance="a"}', values: '1x600' }
      - { series: 'gridnode_problems{job="gridnode",instance="a",check="quarantine"}', values: '0x600' }
      - { series: 'gridnode_problems{job="gridnode",instance="a",check="evidence"}', values: '0x600' }
      - { series: 'gridnode_problems{job="gridnode",instance="a",check="submissions"}', values: '0x600' }
      - { series: 'gridnode_scheduler_up{job="gridnode",instance="a"}', values: '1x600' }
      - { series: 'gridnode_disk_free_bytes{job="gridnode",instance="a"}', values: '9e10x600' }
      - { series: 'gridnode_spool_bytes{job="gridnode",instance="a",part="used"}', values: '5x600' }
      - { series: 'gridnode_spool_bytes{job="gridnode",instance="a",part="limit"}', values: '10x600' }
      - { series: 'gridnode_peers{job="gridnode",instance="a",state="up"}', values: '0x600' }
      - { series: 'gridnode_peers{job="gridnode",instance="a",state="down"}', values: '0x600' }
      - { series: 'gridnode_peer_credit_used_ratio{job="gridnode",instance="a",peer="b",direction="given"}', values: '0.8x600' }
      - { series: 'gridnode_open_claims{job="gridnode",instance="a",waits_for="us",past_due="yes"}', values: '0x600' }
      - { series: 'gridnode_open_claims{job="gridnode",instance="a",waits_for="them",past_due="yes"}', values: '3x600' }
      - { series: 'gridnode_oldest_wait_seconds{job="gridnode",instance="a"}', values: '30000x600' }
      - { series: 'gridnode_cores{job="gridnode",instance="a",state="free"}', values: '0x600' }
      - { series: 'gridnode_events_total{job="gridnode",instance="a",event="leases_lapsed"}', values: '4x600' }
    alert_rule_test:
      - { eval_time: 9h, alertname: GridnodeDown, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeQuarantined, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeSchedulerSilent, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeEvidence, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeRefusesWork, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeDiskFull, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeSpoolFull, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeAlone, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeCreditNearEnd, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeClaimPastDue, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeNothingPlaced, exp_alerts: [] }
      - { eval_time: 9h, alertname: GridnodeTasksLost, exp_alerts: [] }
  - name: each failure raises its alert
    interval: 1m
    input_series:
      - { series: 'up{job="gridnode",instance="a"}', values: '0x600' }
      - { series: 'gridnode_problems{job="gridnode",instance="a",check="quarantine"}', values: '1x600' }
      - { series: 'gridnode_problems{job="gridnode",instance="a",check="evidence"}', values: '1x600' }
      - { series: 'gridnode_problems{job="gridnode",instance="a",check="submissions"}', values: '1x600' }
      - { series: 'gridnode_scheduler_up{job="gridnode",instance="a"}', values: '0x600' }
      - { series: 'gridnode_disk_free_bytes{job="gridnode",instance="a"}', values: '9e10-1e8x600' }
      - { series: 'gridnode_spool_bytes{job="gridnode",instance="a",part="used"}', values: '95x600' }
      - { series: 'gridnode_spool_bytes{job="gridnode",instance="a",part="limit"}', values: '100x600' }
      - { series: 'gridnode_peers{job="gridnode",instance="a",state="up"}', values: '0x600' }
      - { series: 'gridnode_peers{job="gridnode",instance="a",state="down"}', values: '2x600' }
      - { series: 'gridnode_peer_credit_used_ratio{job="gridnode",instance="a",peer="b",direction="given"}', values: '0.9x600' }
      - { series: 'gridnode_open_claims{job="gridnode",instance="a",waits_for="us",past_due="yes"}', values: '2x600' }
      - { series: 'gridnode_oldest_wait_seconds{job="gridnode",instance="a"}', values: '30000x600' }
      - { series: 'gridnode_cores{job="gridnode",instance="a",state="free"}', values: '4x600' }
      - { series: 'gridnode_events_total{job="gridnode",instance="a",event="leases_lapsed"}', values: '0+1x600' }
    promql_expr_test:
      - expr: count by (severity) (ALERTS{alertstate="firing"})
        eval_time: 9h
        exp_samples:
          - { labels: '{severity="critical"}', value: 4 }
          - { labels: '{severity="warning"}', value: 8 }
  - name: critical checks and maintenance checks raise alerts
    interval: 1m
    input_series:
      - { series: 'gridnode_problems{check="database",severity="critical",instance="a"}', values: '1x1500' }
      - { series: 'gridnode_problems{check="disk",severity="critical",instance="a"}', values: '1x1500' }
      - { series: 'gridnode_problems{check="config_file",severity="warning",instance="a"}', values: '1x1500' }
      - { series: 'gridnode_problems{check="peer_down",severity="warning",instance="a"}', values: '1x1500' }
      - { series: 'gridnode_problems{check="backup",severity="warning",instance="a"}', values: '1x1500' }
      - { series: 'gridnode_problems{check="overdue",severity="warning",instance="a"}', values: '1x1500' }
      - { series: 'gridnode_problems{check="drained",severity="info",instance="a"}', values: '1x1500' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 24h30m
        exp_samples:
          - { labels: '{alertname="GridnodeCritical"}', value: 2 }
          - { labels: '{alertname="GridnodeConfigInvalid"}', value: 1 }
          - { labels: '{alertname="GridnodePeerDown"}', value: 1 }
          - { labels: '{alertname="GridnodeBackupOld"}', value: 1 }
          - { labels: '{alertname="GridnodeDebtOverdue"}', value: 1 }
          - { labels: '{alertname="GridnodeDrained"}', value: 1 }
  - name: lost capacity, lapsed leases and unknown names raise alerts
    interval: 1m
    input_series:
      - { series: 'gridnode_jobs_disk_free_bytes{instance="filling"}', values: '100000000000-100000000x60' }
      - { series: 'gridnode_jobs_disk_free_bytes{instance="steady"}', values: '100000000000x60' }
      - { series: 'gridnode_problems{check="partitions",severity="warning",instance="a"}', values: '1x60' }
      - { series: 'gridnode_problems{check="task_failures",severity="warning",instance="a"}', values: '1x60' }
      - { series: 'gridnode_problems{check="account_pool",severity="warning",instance="a"}', values: '1x60' }
      - { series: 'gridnode_problems{check="leases",severity="warning",instance="a"}', values: '1x60' }
      - { series: 'gridnode_problems{check="config_names",severity="warning",instance="a"}', values: '1x60' }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples:
          - { labels: '{alertname="GridnodeJobDirectoryFull"}', value: 1 }
          - { labels: '{alertname="GridnodePartitionDown"}', value: 1 }
          - { labels: '{alertname="GridnodeTasksFailing"}', value: 1 }
          - { labels: '{alertname="GridnodeAccountPool"}', value: 1 }
          - { labels: '{alertname="GridnodeLeaseLapsed"}', value: 1 }
          - { labels: '{alertname="GridnodeUnknownNames"}', value: 1 }
