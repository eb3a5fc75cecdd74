# promtool test rules docs/monitoring/alerts_test.yaml
rule_files: [alerts.yaml]
tests:
  - name: an outage fires across a change of leader, and a repin ends it
    interval: 1m
    input_series:
      - {series: 'sealane_destination_circuit_open{destination="a",instance="n1"}', values: '1x9 stale'}
      - {series: 'sealane_destination_circuit_open{destination="a",instance="n2"}', values: '_x10 1x10 0x19'}
      - {series: 'sealane_circuits{phase="open"}', values: '1x40'}
    promql_expr_test:
      - eval_time: 10m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: []
      - eval_time: 17m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: [{labels: '{destination="a"}', value: 1}]
      - eval_time: 25m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: []

  - name: an idle half-open circuit does not fire
    interval: 1m
    input_series:
      - {series: 'sealane_destination_circuit_open{destination="a"}', values: '0x40'}
      - {series: 'sealane_circuits{phase="half_open"}', values: '1x40'}
    promql_expr_test:
      - eval_time: 30m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: []

  - name: a blocked lane fires one alert, and is overdue only when nothing explains it
    interval: 1m
    input_series:
      - {series: 'sealane_destination_circuit_open{destination="a"}', values: '0x40'}
      - {series: 'sealane_destination_blocked{destination="a"}', values: '1x20 0x19'}
      - {series: 'sealane_destination_oldest_due_seconds{destination="a"}', values: '4000+60x40'}
    promql_expr_test:
      - eval_time: 15m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationBlocked", alertstate="firing"})
        exp_samples: [{labels: '{destination="a"}', value: 1}]
      - eval_time: 15m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneMessagesOverdue", alertstate="firing"})
        exp_samples: []
      - eval_time: 35m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationBlocked", alertstate="firing"})
        exp_samples: []
      - eval_time: 35m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneMessagesOverdue", alertstate="firing"})
        exp_samples: [{labels: '{destination="a"}', value: 1}]

  - name: a clean rolling restart is no flapping
    interval: 1m
    input_series:
      - {series: 'sealane_shard_leading{shard="0"}', values: '1x40'}
      - {series: 'sealane_elections_total', values: '0+12x3 36x30'}
      - {series: 'sealane_unplanned_elections_total', values: '0x33'}
    promql_expr_test:
      - eval_time: 10m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneLeadershipsFlap", alertstate="firing"})
        exp_samples: []

  - name: repeated failovers are flapping
    interval: 1m
    input_series:
      - {series: 'sealane_shard_leading{shard="0"}', values: '1x40'}
      - {series: 'sealane_unplanned_elections_total', values: '0+1x30'}
    promql_expr_test:
      - eval_time: 3m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneLeadershipsFlap", alertstate="firing"})
        exp_samples: []
      - eval_time: 20m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneLeadershipsFlap", alertstate="firing"})
        exp_samples: [{labels: '{}', value: 1}]

  - name: a follower is behind although it has applied all that it knows of; one that was only scraped earlier is not
    interval: 1m
    input_series:
      - {series: 'sealane_shard_commit_index{instance="n1",shard="0"}', values: '10000+30000x30'}
      - {series: 'sealane_shard_applied_index{instance="n1",shard="0"}', values: '10000+30000x30'}
      - {series: 'sealane_shard_commit_index{instance="n2",shard="0"}', values: '10+100x30'}
      - {series: 'sealane_shard_applied_index{instance="n2",shard="0"}', values: '10+100x30'}
      - {series: 'sealane_shard_commit_index{instance="n3",shard="0"}', values: '0+30000x30'}
      - {series: 'sealane_shard_applied_index{instance="n3",shard="0"}', values: '0+30000x30'}
      - {series: 'sealane_replica_lag_entries{instance="n2",shard="0"}', values: '0x30'}
    promql_expr_test:
      - eval_time: 5m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneReplicaBehind", alertstate="firing"})
        exp_samples: []
      - eval_time: 20m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneReplicaBehind", alertstate="firing"})
        exp_samples: [{labels: '{instance="n2",shard="0"}', value: 1}]

  - name: replicas that differ
    interval: 1m
    input_series:
      - {series: 'sealane_replica_quarantined{group="3",node="n2"}', values: '0 1 1 0'}
      - {series: 'sealane_digests_without_majority{group="4"}', values: '0 1 1 0'}
    promql_expr_test:
      - eval_time: 2m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneReplicaQuarantined", alertstate="firing"})
        exp_samples: [{labels: '{group="3",node="n2"}', value: 1}]
      - eval_time: 2m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneReplicasDifferWithoutMajority", alertstate="firing"})
        exp_samples: [{labels: '{group="4"}', value: 1}]
      - eval_time: 3m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneReplicaQuarantined", alertstate="firing"})
        exp_samples: []
