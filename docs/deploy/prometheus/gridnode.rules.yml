# Alerts for gridnode. Load it under rule_files; the job that scrapes the sites is called gridnode.
# Each alert says what is wrong (summary) and what to do (do).
groups:
  - name: gridnode
    rules:
      - alert: GridnodeDown
        expr: up{job="gridnode"} == 0
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "the node at {{ $labels.instance }} does not answer"
          do: "systemctl status gridnode; its log says why it stopped"
      - alert: GridnodeQuarantined
        expr: gridnode_problems{check="quarantine"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} issues no statements any more: its database is older than what it has said"
          do: "gridnode health"
      - alert: GridnodeSchedulerSilent
        expr: gridnode_scheduler_up == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "the scheduler of {{ $labels.instance }} does not answer"
          do: "try squeue, qstat or bjobs as the user of the node"
      - alert: GridnodeEvidence
        expr: gridnode_problems{check=~"evidence|evidence_own"} > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} holds a proof that a site lied"
          do: "gridnode evidence"
      - alert: GridnodeRefusesWork
        expr: gridnode_problems{check="submissions"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "the scheduler of {{ $labels.instance }} refuses all submissions"
          do: "gridnode health says its words; mend that, then gridnode reload"
      - alert: GridnodeDiskFull
        expr: gridnode_disk_free_bytes < 1e9 or predict_linear(gridnode_disk_free_bytes[6h], 86400) < 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "the disk of {{ $labels.instance }} is full, or will be within a day"
          do: "make room in the data directory, or lower staging.spool_max"
      - alert: GridnodeSpoolFull
        expr: gridnode_spool_bytes{part="used"} / ignoring(part) gridnode_spool_bytes{part="limit"} > 0.9
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "inputs and results fill {{ $value | humanizePercentage }} of the spool of {{ $labels.instance }}"
          do: "raise staging.spool_max, or lower staging.keep_results"
      - alert: GridnodeAlone
        expr: gridnode_peers{state="up"} == 0 and on(instance, job) sum by (instance, job) (gridnode_peers) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} reaches no other site"
          do: "gridnode peers --addresses"
      - alert: GridnodeCreditNearEnd
        expr: gridnode_peer_credit_used_ratio > 0.85
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "credit {{ $labels.direction }} with {{ $labels.peer }} is {{ $value | humanizePercentage }} used"
          do: "gridnode balance {{ $labels.peer }}"
      - alert: GridnodeClaimPastDue
        expr: gridnode_open_claims{waits_for="us",past_due="yes"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} claims wait for {{ $labels.instance }} and are past due"
          do: "gridnode ledger open"
      - alert: GridnodeNothingPlaced
        expr: gridnode_oldest_wait_seconds > 6 * 3600 and on(instance, job) sum by (instance, job) (gridnode_cores{state="free"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "a job of {{ $labels.instance }} waits for {{ $value | humanizeDuration }} although cores are free"
          do: "gridnode status --state waiting, then gridnode why JOB"
      - alert: GridnodeTasksLost
        expr: increase(gridnode_events_total{event="leases_lapsed"}[1h]) > 5
        labels: { severity: warning }
        annotations:
          summary: "hosts of {{ $labels.instance }} fell silent with its tasks"
          do: "gridnode peers"
      - alert: GridnodeCritical
        expr: gridnode_problems{check!~"quarantine|scheduler|evidence_own",severity="critical"} > 0
        labels: { severity: critical }
        annotations:
          summary: "the critical check {{ $labels.check }} fails at {{ $labels.instance }}"
          do: "gridnode health"
      - alert: GridnodeConfigInvalid
        expr: gridnode_problems{check="config_file"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot restart with its config file"
          do: "gridnode health names the line; fix it, then gridnode reload"
      - alert: GridnodePeerDown
        expr: gridnode_problems{check="peer_down"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} peers of {{ $labels.instance }} are down"
          do: "gridnode peers --addresses"
      - alert: GridnodeBackupOld
        expr: gridnode_problems{check="backup"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no recent backup"
          do: "gridnode backup DIR"
      - alert: GridnodeDebtOverdue
        expr: gridnode_problems{check="overdue"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has overdue debts with {{ $value }} sites"
          do: "gridnode balance"
      - alert: GridnodeDrained
        expr: gridnode_problems{check="drained"} > 0
        for: 1d
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been drained for a day"
          do: "gridnode undrain"
