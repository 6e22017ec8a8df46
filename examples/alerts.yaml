# Alert rules for Prometheus. Start the job with --metrics-port=0.0.0.0:9400, and let Prometheus scrape it under the job
# name `ddlaunch`. Adjust the times to your job's longest normal pause. docs/reference/outputs.md lists the metrics.
groups:
- name: ddlaunch
  rules:
  - alert: JobIsGone    # also after a normal end
    expr: max(up{job="ddlaunch"}) == 0
    for: 2m
  - alert: JobIsNotRunning
    expr: ddlaunch_job_state{state="running"} == 0
    for: 5m
  - alert: JobIsSilent    # needs a captured stdout, as with --tee
    expr: min by (instance) (ddlaunch_rank_silent_seconds) > 900
  - alert: JobStandsStill    # needs steps
    expr: ddlaunch_standstill_seconds > 300
  - alert: JobKeepsRestarting
    expr: increase(ddlaunch_restarts_total[30m]) >= 3
  - alert: NodeIsLost
    expr: ddlaunch_nodes{state="lost"} > 0
    for: 2m
  - alert: NodeIsSick
    expr: ddlaunch_node_excluded == 1 or increase(ddlaunch_node_failures_total[1h]) >= 2
  - alert: TrainingIsSick
    expr: ddlaunch_findings > 0
  - alert: NoRestartIsLeft
    expr: ddlaunch_restarts_in_window >= ddlaunch_max_restarts > 0
  - alert: SnapshotOnDiskIsOld    # also if none was ever written
    expr: ddlaunch_snapshot_disk_age_seconds > 3600
  - alert: GoodputIsLow
    expr: sum without (cause) (ddlaunch_lost_seconds) / (ddlaunch_job_seconds > 3600) > 0.1
