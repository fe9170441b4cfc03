# Alerts for the metrics of `mirrorctl status --format openmetrics`. Add this file to `rule_files` in prometheus.yml.
groups:
  - name: mirrorctl
    rules:
      # A mirror whose status cannot be read has no mirrorctl_active.
      - alert: MirrorUnhealthy
        expr: mirrorctl_healthy == 0 unless mirrorctl_active == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Mirror {{ $labels.mirror }} is not healthy; run mirrorctl status'
      - alert: MirrorNotActive
        expr: mirrorctl_should_be_active == 1 and mirrorctl_active == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Mirror {{ $labels.mirror }} should be active, but has no daemon'
      - alert: MirrorAtRisk
        expr: mirrorctl_risk == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Mirror {{ $labels.mirror }} is at risk: {{ $labels.risk }}; run mirrorctl status'
      # Also after a repair, until `mirrorctl acknowledge`.
      - alert: MirrorDiskErrors
        expr: mirrorctl_disk_incidents > 0
        labels: { severity: warning }
        annotations:
          summary: 'Mirror {{ $labels.mirror }} had bad sectors or wrong data; run mirrorctl status'
      - alert: MirrorTakenOver
        expr: mirrorctl_takeovers > 0
        labels: { severity: warning }
        annotations:
          summary: 'Mirror {{ $labels.mirror }} was taken over; run mirrorctl status'
      - alert: MirrorCheckOverdue
        expr: time() - mirrorctl_check_due_timestamp_seconds > 3 * 86400 and mirrorctl_active == 1
        labels: { severity: warning }
        annotations:
          summary: 'The check of mirror {{ $labels.mirror }} is three days overdue'
      - alert: MirrorBackupFailed
        expr: mirrorctl_backup_failed == 1
        labels: { severity: warning }
        annotations:
          summary: 'A backup of mirror {{ $labels.mirror }} has failed; run mirrorctl status'
      - alert: MirrorBackupOverdue
        expr: mirrorctl_backup_overdue == 1 and mirrorctl_active == 1
        labels: { severity: warning }
        annotations:
          summary: 'The backup of mirror {{ $labels.mirror }} is overdue'
      - alert: MirrorSpareUnusable
        expr: mirrorctl_spare_ready == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The spare {{ $labels.spare }} of mirror {{ $labels.mirror }} cannot be used'
      - alert: MirrorHookFailed
        expr: mirrorctl_failed_hooks > 0
        labels: { severity: warning }
        annotations:
          summary: 'A hook of mirror {{ $labels.mirror }} has failed'
      - alert: MirrorMetricsStale
        expr: time() - node_textfile_mtime_seconds{file=~"(.*/)?mirrorctl.prom"} > 900
        labels: { severity: warning }
        annotations:
          summary: 'The metrics of mirrorctl were not written for 15 minutes'
      # It also fires for a day after a mirror was removed or renamed.
      - alert: MirrorMetricsVanished
        expr: max_over_time(mirrorctl_healthy[1d]) unless mirrorctl_healthy
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The metrics of mirror {{ $labels.mirror }} have vanished'
      - alert: MirrorMetricsAbsent
        expr: absent(mirrorctl_healthy)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'There are no metrics of any mirror'
