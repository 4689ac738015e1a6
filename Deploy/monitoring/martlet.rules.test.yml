# Unit tests of the alerts, for three members: promtool test rules martlet.rules.test.yml
rule_files: [martlet.rules.yml]
evaluation_interval: 1m
tests:
  - name: one of three is down, behind, and its disk is slow
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="n1"}', values: 1x30}
      - {series: 'up{job="etcd", instance="n2"}', values: 1x30}
      - {series: 'up{job="etcd", instance="n3"}', values: 0x30}
      - {series: 'etcd_server_proposals_committed_total{job="etcd", instance="n1"}', values: 50000x30}
      - {series: 'etcd_server_proposals_applied_total{job="etcd", instance="n1"}', values: 50000x30}
      - {series: 'etcd_server_proposals_applied_total{job="etcd", instance="n2"}', values: 1000x30}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="n2", le="0.128"}', values: 0+10x30}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="n2", le="0.256"}', values: 0+100x30}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd", instance="n2", le="+Inf"}', values: 0+100x30}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MartletMemberDown", instance="n3"}', value: 1}
          - {labels: '{alertname="MartletMemberBehind", instance="n2"}', value: 1}
          - {labels: '{alertname="MartletSlowDisk", instance="n2"}', value: 1}
  - name: two of three are down
    interval: 1m
    input_series:
      - {series: 'up{job="martlet", instance="n1"}', values: 1x30}
      - {series: 'up{job="martlet", instance="n2"}', values: 0x30}
      - {series: 'up{job="martlet", instance="n3"}', values: 0x30}
      - {series: 'etcd_server_has_leader{job="martlet", instance="n1"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="MartletNoMajority"}', value: 1}
          - {labels: '{alertname="MartletNoLeader"}', value: 1}
  - name: the leader makes backups, another member made one long ago, a third has none
    interval: 1m
    input_series:
      - {series: 'martlet_backup_last_success_timestamp_seconds{job="etcd", instance="n1"}', values: 0+60x300}
      - {series: 'martlet_backup_last_success_timestamp_seconds{job="etcd", instance="n2"}', values: 1x300}
      - {series: 'martlet_backup_last_success_timestamp_seconds{job="etcd", instance="n3"}', values: 0x300}
      - {series: 'martlet_backup_last_success_timestamp_seconds{job="old", instance="n1"}', values: 1x300}
      - {series: 'martlet_backup_last_success_timestamp_seconds{job="none", instance="n1"}', values: 0x300}
      - {series: 'martlet_backup_last_copy_timestamp_seconds{job="etcd", instance="n1"}', values: 0+60x300}
      - {series: 'martlet_backup_last_copy_timestamp_seconds{job="etcd", instance="n2"}', values: 0x300}
      - {series: 'martlet_backup_last_copy_timestamp_seconds{job="old", instance="n1"}', values: 1x300}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 4h
        exp_samples:
          - {labels: '{alertname="MartletBackupTooOld", job="old"}', value: 1}
          - {labels: '{alertname="MartletBackupNotCopied", job="old"}', value: 1}
  - name: two archives lag, one had a gap, one has a second writer, one is paused, and two meet their objectives
    interval: 1m
    input_series:
      - {series: 'martlet_archive_lag_seconds{job="late", instance="n1"}', values: 0+60x10}
      - {series: 'martlet_archive_lag_seconds{job="etcd", instance="n1"}', values: 7x10}
      - {series: 'martlet_archive_lag_seconds{job="strict", instance="n1"}', values: 15x10}
      - {series: 'martlet_archive_rpo_seconds{job="strict", instance="n1"}', values: 1x10}
      - {series: 'martlet_archive_lag_seconds{job="hourly", instance="n1"}', values: 2000x10}
      - {series: 'martlet_archive_rpo_seconds{job="hourly", instance="n1"}', values: 3600x10}
      - {series: 'martlet_archive_gaps_total{job="gap", instance="n1"}', values: 0x4 1x6}
      - {series: 'martlet_archive_gaps_total{job="etcd", instance="n1"}', values: 0x10}
      - {series: 'martlet_archive_conflict{job="copied", instance="n1"}', values: 0x4 1x6}
      - {series: 'martlet_archive_conflict{job="etcd", instance="n1"}', values: 0x10}
      - {series: 'martlet_backup_inactive{job="paused", instance="n1"}', values: 0 1x9}
      - {series: 'martlet_backup_inactive{job="etcd", instance="n1"}', values: 0x8 1x2}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="MartletArchiveLagging", job="late"}', value: 1}
          - {labels: '{alertname="MartletArchiveLagging", job="strict"}', value: 1}
          - {labels: '{alertname="MartletArchiveGap", job="gap"}', value: 1}
          - {labels: '{alertname="MartletArchiveConflict", job="copied"}', value: 1}
          - {labels: '{alertname="MartletBackupInactive", job="paused"}', value: 1}
  - name: one standby follows, one lags, one has stopped, and one has a source that is still written
    interval: 1m
    input_series:
      - {series: 'martlet_standby_phase{job="etcd"}', values: 2x90}
      - {series: 'martlet_standby_lag_seconds{job="etcd"}', values: 0.2x90}
      - {series: 'martlet_standby_compared_timestamp_seconds{job="etcd"}', values: 0+60x90}
      - {series: 'martlet_standby_phase{job="late"}', values: 2x90}
      - {series: 'martlet_standby_lag_seconds{job="late"}', values: 0+60x90}
      - {series: 'martlet_standby_compared_timestamp_seconds{job="late"}', values: 0x90}
      - {series: 'martlet_standby_phase{job="restored"}', values: 3x90}
      - {series: 'martlet_standby_phase{job="promoted"}', values: 4x90}
      - {series: 'martlet_standby_compared_timestamp_seconds{job="promoted"}', values: 0x90}
      - {series: 'martlet_standby_former_source_written{job="promoted"}', values: 1x90}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="MartletStandbyLagging", job="late"}', value: 1}
          - {labels: '{alertname="MartletStandbyNotCompared", job="late"}', value: 1}
          - {labels: '{alertname="MartletStandbyStopped", job="restored"}', value: 1}
          - {labels: '{alertname="MartletStandbySplitBrain", job="promoted"}', value: 1}
  - name: one site stays demoted, one is demoted during a switch, two standbys have gaps, and two cannot forward
    interval: 1m
    input_series:
      - {series: 'martlet_standby_phase{job="stuck"}', values: 5x90}
      - {series: 'martlet_standby_forwarding{job="blocked"}', values: 1x70 2x20}
      - {series: 'martlet_standby_forwarding{job="reconnecting"}', values: 1x79 2}
      - {series: 'martlet_standby_phase{job="switching"}', values: 4x79 5}
      - {series: 'martlet_standby_gap_timestamp_seconds{job="recent"}', values: 0x69 4200x20}
      - {series: 'martlet_standby_gap_timestamp_seconds{job="old"}', values: 60x90}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="MartletDemoted", job="stuck"}', value: 1}
          - {labels: '{alertname="MartletStandbyGap", job="recent"}', value: 1}
          - {labels: '{alertname="MartletStandbyNotForwarding", job="blocked"}', value: 1}
  - name: one certificate expires in ten days, another in twenty
    interval: 1m
    input_series:
      - {series: 'martlet_certificate_expiry_timestamp_seconds{job="etcd", certificate="peer"}', values: 864000x30}
      - {series: 'martlet_certificate_expiry_timestamp_seconds{job="etcd", certificate="server"}', values: 1728000x30}
    promql_expr_test:
      - expr: count by (alertname, certificate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MartletCertificateExpiring", certificate="peer"}', value: 1}
  - name: two members see the same client with a certificate near its end
    interval: 1m
    input_series:
      - series: 'martlet_client_certificate_expiry_timestamp_seconds{job="etcd", instance="n1", name="shop"}'
        values: 864000x30
      - series: 'martlet_client_certificate_expiry_timestamp_seconds{job="etcd", instance="n2", name="shop"}'
        values: 864000x30
    promql_expr_test:
      - expr: count by (alertname, name) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="MartletClientCertificateExpiring", name="shop"}', value: 1}
  - name: one restart check keeps failing, one fails once, and one cannot verify a change
    interval: 1m
    input_series:
      - {series: 'martlet_restart_problems{job="etcd", cause="storage"}', values: 1x10}
      - {series: 'martlet_restart_problems{job="etcd", cause="connection"}', values: 0x9 1}
      - {series: 'martlet_restart_problems{job="etcd", cause="unverified"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname, cause) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="MartletRestartBlocked", cause="storage"}', value: 1}
  - name: one prefix is nearly full, one was just refused once, and one was refused long ago
    interval: 1m
    input_series:
      - {series: 'martlet_prefix_quota_usage_ratio{job="etcd", instance="n1", prefix="/a/"}', values: 0.9x30}
      - {series: 'martlet_prefix_quota_usage_ratio{job="etcd", instance="n2", prefix="/a/"}', values: 0.9x30}
      - {series: 'martlet_prefix_quota_usage_ratio{job="etcd", instance="n1", prefix="/b/"}', values: 0.7x30}
      - {series: 'martlet_prefix_quota_refusals_total{job="etcd", prefix="/b/"}', values: _x25 1x5}
      - {series: 'martlet_prefix_quota_refusals_total{job="etcd", prefix="/c/"}', values: 9x30}
      - {series: 'martlet_prefix_quota_refusals_total{job="etcd", prefix="/d/"}', values: 1+5x30}
    promql_expr_test:
      - expr: count by (alertname, prefix) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MartletPrefixFillsUp", prefix="/a/"}', value: 1}
          - {labels: '{alertname="MartletPrefixWritesRefused", prefix="/b/"}', value: 1}
          - {labels: '{alertname="MartletPrefixWritesRefused", prefix="/d/"}', value: 1}
