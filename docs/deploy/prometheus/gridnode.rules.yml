# Alert rules for gridnode. List this file under rule_files, and name the scrape job gridnode.
# Each alert describes the problem (summary) and suggests an action (do).
groups:
  - name: gridnode
    rules:
      - alert: GridnodeDown
        expr: up{job="gridnode"} == 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "the daemon at {{ $labels.instance }} is not responding"
          do: "run systemctl status gridnode and check the log for the cause"
      - alert: GridnodeQuarantined
        expr: gridnode_problems{check="quarantine"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is in quarantine: its database is older than statements that it has issued"
          do: "gridnode health"
      - alert: GridnodeSchedulerSilent
        expr: gridnode_scheduler_up == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "the scheduler at {{ $labels.instance }} is not responding"
          do: "run squeue, qstat or bjobs under the daemon's account"
      - alert: GridnodeEvidence
        expr: gridnode_problems{check=~"evidence|evidence_own"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has evidence that a site signed contradictory statements"
          do: "gridnode audit evidence"
      - alert: GridnodeRefusesWork
        expr: gridnode_problems{check="submissions"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "the scheduler at {{ $labels.instance }} rejects all submissions, or has no usable nodes"
          do: "gridnode health shows the scheduler's error; fix it, then run gridnode admin reload"
      - alert: GridnodeDiskFull
        expr: gridnode_disk_free_bytes < 1e9 or predict_linear(gridnode_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "the disk at {{ $labels.instance }} is full or will fill up within a day"
          do: "free up space in the data directory, or lower staging.spool_max"
      - alert: GridnodeJobDirectoryFull
        expr: gridnode_jobs_disk_free_bytes < 1e9 or predict_linear(gridnode_jobs_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "the job directory at {{ $labels.instance }} is full or will fill up within a day"
          do: "free up space in staging.jobs, or lower data.cache_max"
      - alert: GridnodePartitionDown
        expr: gridnode_problems{check="partitions"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "a partition or queue at {{ $labels.instance }} has no usable nodes"
          do: "gridnode health names it and the state of its nodes"
      - alert: GridnodeTasksFailing
        expr: gridnode_problems{check=~"task_failures|failing_hosts"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "tasks fail at a node or host of {{ $labels.instance }}, and work elsewhere"
          do: "gridnode health names the node or host"
      - alert: GridnodeAccountPool
        expr: gridnode_problems{check="account_pool"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "the account pool at {{ $labels.instance }} is exhausted or cannot be cleaned"
          do: "gridnode health"
      - alert: GridnodeSpoolFull
        expr: gridnode_spool_bytes{part="used"} / ignoring(part) gridnode_spool_bytes{part="limit"} > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the spool at {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          do: "raise staging.spool_max, or lower staging.keep_results"
      - alert: GridnodeAlone
        expr: gridnode_peers{state="up"} == 0 and on(instance, job) sum by (instance, job) (gridnode_peers) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach any other site"
          do: "gridnode sites peers --addresses"
      - alert: GridnodeCreditNearEnd
        expr: gridnode_peer_credit_used_ratio > 0.85
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "credit with {{ $labels.peer }} ({{ $labels.direction }}) is {{ $value | humanizePercentage }} used"
          do: "gridnode billing balance {{ $labels.peer }}"
      - alert: GridnodeClaimPastDue
        expr: gridnode_open_claims{waits_for="us",past_due="yes"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} overdue claims require a response from {{ $labels.instance }}"
          do: "gridnode billing ledger open"
      - alert: GridnodeNothingPlaced
        expr: gridnode_oldest_wait_seconds > 6 * 3600 and on(instance, job) sum by (instance, job) (gridnode_cores{state="free"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "a job at {{ $labels.instance }} has waited {{ $value | humanizeDuration }} despite free cores"
          do: "gridnode status --state waiting, then gridnode why JOB"
      - alert: GridnodeTasksLost
        expr: increase(gridnode_events_total{event="leases_lapsed"}[1h]) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lost tasks because their hosts stopped responding"
          do: "gridnode sites peers"
      - alert: GridnodeLeaseLapsed
        expr: gridnode_problems{check="leases"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "leases between {{ $labels.instance }} and another site have lapsed"
          do: "gridnode health"
      - alert: GridnodeCritical
        expr: gridnode_problems{check!~"quarantine|scheduler|evidence_own",severity="critical"} > 0
        labels: { severity: critical }
        annotations:
          summary: "critical check {{ $labels.check }} is failing at {{ $labels.instance }}"
          do: "gridnode health"
      - alert: GridnodeConfigInvalid
        expr: gridnode_problems{check="config_file"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has an invalid configuration file and cannot restart"
          do: "gridnode health shows the invalid line; fix it, then run gridnode admin reload"
      - alert: GridnodeUnknownNames
        expr: gridnode_problems{check="config_names"} > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "the configuration of {{ $labels.instance }} has misspelled or missing names"
          do: "gridnode admin reload lists them"
      - alert: GridnodePeerDown
        expr: gridnode_problems{check="peer_down"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} peers of {{ $labels.instance }} are down"
          do: "gridnode sites peers --addresses"
      - alert: GridnodeBackupOld
        expr: gridnode_problems{check="backup"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no recent backup"
          do: "gridnode admin backup DIR"
      - alert: GridnodeDebtOverdue
        expr: gridnode_problems{check="overdue"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has overdue debts with {{ $value }} sites"
          do: "gridnode billing balance"
      - alert: GridnodeDrained
        expr: gridnode_problems{check="drained"} > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been drained for a day"
          do: "gridnode admin undrain"
