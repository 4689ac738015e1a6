# Prometheus alerting rules for Martlet. The name of the scrape job must contain "etcd" or "martlet".
groups:
  - name: martlet
    rules:
      - alert: MartletNoMajority
        expr: >-
          sum by (job) (up{job=~".*(etcd|martlet).*"}) <= count by (job) (up{job=~".*(etcd|martlet).*"}) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: quorum lost; only {{ $value }} members are up"
          advice: Restart the failed members. If their disks are permanently lost, see Troubleshooting.md, "Quorum loss".
      - alert: MartletMemberDown
        expr: up{job=~".*(etcd|martlet).*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} is down"
          advice: Restart or replace the member. See Troubleshooting.md, "Replace a failed member".
      - alert: MartletNoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has no leader"
          advice: Check that a quorum of members is running and can reach each other. See Troubleshooting.md, "No leader".
      - alert: MartletLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) > 4
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the leader changed {{ printf \"%.0f\" $value }} times in 15 minutes"
          advice: Check for slow disks, CPU saturation and restarts of a preferred leader. The log has the reasons.
      - alert: MartletMemberBehind
        expr: >-
          max by (job) (etcd_server_proposals_committed_total)
          - on (job) group_right etcd_server_proposals_applied_total > 10000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} lags by {{ $value }} Raft log entries"
      - alert: MartletSlowDisk
        expr: histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: p99 fsync latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          advice: Aim for less than 10 ms. Every write waits for a WAL fsync on a quorum of members.
      - alert: MartletDatabaseFillsUp
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the quota is used on {{ $labels.instance }}"
          advice: Writes are rejected once the quota is reached. Compact or raise the quota; see Troubleshooting.md, "Database quota exceeded".
      - alert: MartletPrefixFillsUp
        expr: max by (job, prefix, resource) (martlet_prefix_quota_usage_ratio) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its quota of {{ $labels.resource }}"
          advice: Writes to this prefix are rejected once its quota is reached. See Quotas.md, "Free a full prefix".
      - alert: MartletPrefixWritesRefused
        # A series begins with its first refusals, which increase() cannot see.
        expr: >-
          sum by (job, prefix) (increase(martlet_prefix_quota_refusals_total[10m]) > 0
          or (martlet_prefix_quota_refusals_total unless last_over_time(martlet_prefix_quota_refusals_total[1h] offset 10m)))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: writes to {{ $labels.prefix }} are refused by its quota"
          advice: Other prefixes are not affected. See Quotas.md, "Free a full prefix".
      - alert: MartletDatabaseDamaged
        expr: martlet_database_damaged == 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} cannot find an intact copy of its corrupt pages"
          advice: See Troubleshooting.md, "Corruption".
      - alert: MartletCallsFail
        expr: >-
          sum by (job, instance) (rate(grpc_server_handled_total{job=~".*(etcd|martlet).*",
          grpc_code=~"DataLoss|DeadlineExceeded|Internal|ResourceExhausted|Unavailable|Unknown"}[5m]))
          / sum by (job, instance) (rate(grpc_server_handled_total{job=~".*(etcd|martlet).*"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of requests to {{ $labels.instance }} fail"
      - alert: MartletFewDescriptorsLeft
        expr: >-
          process_open_fds{job=~".*(etcd|martlet).*"} / process_max_fds{job=~".*(etcd|martlet).*"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its fd limit"
          advice: Look for clients that never close connections, or raise LimitNOFILE= in the systemd unit.
      - alert: MartletFailedLogins
        expr: rate(martlet_auth_failed_logins_total[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} failed logins per second on {{ $labels.instance }}"
          advice: The log has the client address and user name of each attempt.
      # 1209600 is 14 days. Lower it for certificates that are renewed later than that.
      - alert: MartletCertificateExpiring
        expr: martlet_certificate_expiry_timestamp_seconds - time() < 1209600
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the {{ $labels.certificate }} certificate of {{ $labels.instance }} expires soon"
          advice: New connections fail once it has expired. See Security.md, "Renew certificates".
      - alert: MartletClientCertificateExpiring
        expr: min by (job, name) (martlet_client_certificate_expiry_timestamp_seconds)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the certificate of the client {{ $labels.name }} has expired or expires soon"
          advice: Renew it, and make the client reconnect. "martlet status" prints the command.
      - alert: MartletRestartBlocked
        expr: martlet_restart_problems{cause!="unverified"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the restart check of {{ $labels.instance }} fails ({{ $labels.cause }})"
          advice: A member would not come back from a restart. Run "martlet status" before you restart any.
      - alert: MartletBackupFailed
        expr: increase(martlet_backup_failure_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: a backup failed on {{ $labels.instance }}"
      # Only the leader takes backups, so use the newest across members. 7200 is twice --martlet-backup-interval.
      - alert: MartletBackupTooOld
        expr: time() - (max by (job) (martlet_backup_last_success_timestamp_seconds) > 0) > 7200
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the newest backup is {{ $value | humanizeDuration }} old"
      - alert: MartletBackupNotCopied
        expr: >-
          increase(martlet_backup_copy_failure_total[1h]) > 0 or
          time() - (max by (job) (martlet_backup_last_copy_timestamp_seconds) > 0) > 7200
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: backups are not being uploaded to the bucket"
          advice: The log has the reason.
      - alert: MartletStandbyLagging
        expr: martlet_standby_lag_seconds > 10 and martlet_standby_phase == 2
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the standby lacks the changes of the last {{ $value | humanizeDuration }}"
          advice: Run "martlet status" before the source compacts those changes.
      - alert: MartletStandbyStopped
        expr: martlet_standby_phase == 3
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the source does not continue the history of its standby"
          advice: See Standby.md, "When it stops following".
      - alert: MartletStandbyGap
        expr: time() - (martlet_standby_gap_timestamp_seconds > 0) < 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the standby has copied its source again, and its history has a gap"
          advice: Run "martlet status". Remove the earlier backups unless the source was restored meanwhile.
      - alert: MartletStandbyNotForwarding
        expr: martlet_standby_forwarding == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the standby cannot forward its clients' writes to its source"
          advice: Run "martlet status". Correct the cause, or point the clients at the source.
      - alert: MartletDemoted
        expr: martlet_standby_phase == 5
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the cluster is demoted, and follows no other site"
          advice: Finish or cancel the switch. See Standby.md, "Planned switch between Martlet sites".
      - alert: MartletStandbyNotCompared
        expr: time() - martlet_standby_compared_timestamp_seconds > 3600 and martlet_standby_phase > 0 < 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the standby has not been found equal to its source for an hour"
          advice: Run "martlet status". Raise this threshold if comparisons are further apart.
      - alert: MartletStandbySplitBrain
        expr: martlet_standby_former_source_written > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: a client has written to the former source after the promotion"
          advice: Move the remaining clients, and stop the former source.
      # 10 s leave time for a leader change. The first build of 0.9.1 does not export its objective.
      - alert: MartletBackupInactive
        expr: martlet_backup_inactive > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} does not write the backups that were configured"
          advice: Run "martlet status", which says why. A restored cluster needs "martlet backup resume".
      - alert: MartletArchiveLagging
        expr: >-
          martlet_archive_lag_seconds > martlet_archive_rpo_seconds + 10
          or (martlet_archive_lag_seconds > 120 unless martlet_archive_rpo_seconds)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: the archive lacks the changes of the last {{ $value | humanizeDuration }}"
          advice: Run "martlet status", which names the archive's writer. Its log has the reason.
      - alert: MartletArchiveConflict
        expr: martlet_archive_conflict > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }}: another cluster or a copy has written to the archive, so a restore may refuse"
          advice: Run "martlet status". See Backup.md, "Timelines and copies".
      - alert: MartletArchiveGap
        expr: increase(martlet_archive_gaps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: the archive has a gap, in which no point can be restored"
          advice: Run "martlet backup list". See Backup.md, "Gaps".
      - alert: MartletLogLinesLost
        expr: >-
          increase(martlet_audit_dropped_lines_total[10m]) > 0 or increase(martlet_log_dropped_lines_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} dropped log or audit log lines"
          advice: The disk that holds the log is too slow or full.
