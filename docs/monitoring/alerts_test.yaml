# promtool test rules docs/monitoring/alerts_test.yaml
rule_files: [alerts.yaml]
group_eval_order: [sealane-cluster, sealane-node, sealane-delivery, sealane-streams, sealane-outbox]
tests:
  - name: an outage fires across a change of leader, and a repin ends it
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n2"}', values: '1x60'}
      - {series: 'sealane_troubled_destination{cause="circuit_open",destination="a",instance="n1"}', values: '1x9 stale'}
      - {series: 'sealane_troubled_destination{cause="circuit_open",destination="a",instance="n2"}', values: '_x10 1x10 stale'}
      - {series: 'sealane_circuits{phase="open",instance="n1"}', values: '1x40'}
    promql_expr_test:
      - eval_time: 10m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: []
      - eval_time: 17m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: [{labels: '{cluster_id="c1",destination="a"}', value: 1}]
      - eval_time: 25m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: []

  - name: a failed shard fires once, with its entry
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x10'}
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n2"}', values: '1x10'}
      - {series: 'sealane_finding{instance="n1",kind="shard_failed",severity="problem"}', values: '1x10'}
      - {series: 'sealane_shard_failed{instance="n1",shard="2",index="71",command="submit",command_namespace="acme"}', values: '1x10'}
      - {series: 'sealane_shard_failed{instance="n2",shard="2",index="71",command="submit",command_namespace="acme"}', values: '1x10'}
    promql_expr_test:
      - eval_time: 9m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - labels: '{alertname="SealaneShardFailed",cluster_id="c1",shard="2",index="71",command="submit",command_namespace="acme"}'
            value: 1

  - name: an idle half-open circuit does not fire
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_circuits{phase="half_open",instance="n1"}', values: '1x40'}
    promql_expr_test:
      - eval_time: 30m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationDown", alertstate="firing"})
        exp_samples: []

  - name: a blocked lane fires one alert, and is overdue only when nothing explains it
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_troubled_destination{cause="blocked",destination="a",instance="n1"}', values: '1x20 stale'}
      - {series: 'sealane_troubled_destination_oldest_due_seconds{destination="a",instance="n1"}', values: '4000+60x40'}
    promql_expr_test:
      - eval_time: 15m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationBlocked", alertstate="firing"})
        exp_samples: [{labels: '{cluster_id="c1",destination="a"}', value: 1}]
      - eval_time: 15m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneMessagesOverdue", alertstate="firing"})
        exp_samples: []
      - eval_time: 35m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneDestinationBlocked", alertstate="firing"})
        exp_samples: []
      - eval_time: 35m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneMessagesOverdue", alertstate="firing"})
        exp_samples: [{labels: '{cluster_id="c1",destination="a"}', value: 1}]

  - name: a clean rolling restart is no flapping
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_shard_leading{shard="0",instance="n1"}', values: '1x40'}
      - {series: 'sealane_elections_total{instance="n1"}', values: '0+12x3 36x30'}
      - {series: 'sealane_unplanned_elections_total{instance="n1"}', values: '0x33'}
    promql_expr_test:
      - eval_time: 10m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneLeadershipsFlap", alertstate="firing"})
        exp_samples: []

  - name: repeated failovers are flapping
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_shard_leading{shard="0",instance="n1"}', values: '1x40'}
      - {series: 'sealane_unplanned_elections_total{instance="n1"}', values: '0+1x30'}
    promql_expr_test:
      - eval_time: 3m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneLeadershipsFlap", alertstate="firing"})
        exp_samples: []
      - eval_time: 20m
        expr: count without (alertname, alertstate, severity) (ALERTS{alertname="SealaneLeadershipsFlap", alertstate="firing"})
        exp_samples: [{labels: '{cluster_id="c1"}', value: 1}]

  - name: a group's lane is not taken for a slow destination
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_troubled_destination_oldest_due_seconds{destination="orders:workers",instance="n1"}', values: '4000+60x60'}
      - {series: 'sealane_troubled_destination{cause="blocked",destination="orders:workers",instance="n1"}', values: '1x60'}
      - {series: 'sealane_troubled_destination_pending{destination="orders:workers",instance="n1"}', values: '20000+10x60'}
      - {series: 'sealane_troubled_destination_pending{destination="a",instance="n1"}', values: '20000+10x60'}
    promql_expr_test:
      - eval_time: 50m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneBacklogGrows",cluster_id="c1",destination="a"}', value: 1}

  - name: lag is not summed over nodes, and a blocked subscription fires one alert
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n2"}', values: '1x60'}
      - {series: 'sealane_subscription_lag_seconds{subscription="a",instance="n1"}', values: '600x19 1000x14 0x5'}
      - {series: 'sealane_subscription_lag_seconds{subscription="a",instance="n2"}', values: '600x19 1000x14 0x5'}
      - {series: 'sealane_subscription_lag_seconds{subscription="b",instance="n1"}', values: '1000x19 0x20'}
      - {series: 'sealane_subscription_blocked{subscription="b",instance="n1"}', values: '1x19 0x20'}
    promql_expr_test:
      - eval_time: 15m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneSubscriptionBlocked",cluster_id="c1",subscription="b"}', value: 1}
      - eval_time: 32m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneSubscriptionLagging",cluster_id="c1",subscription="a"}', value: 1}
      - eval_time: 37m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: an old unsettled entry fires without lag, and beside lag or a block it adds no second alert
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n2"}', values: '1x60'}
      - {series: 'sealane_subscription_oldest_unsettled_seconds{subscription="hung",instance="n1"}', values: '0+60x29 0x5'}
      - {series: 'sealane_subscription_oldest_unsettled_seconds{subscription="hung",instance="n2"}', values: '0+60x29 0x5'}
      - {series: 'sealane_subscription_lag_seconds{subscription="hung",instance="n1"}', values: '0x35'}
      - {series: 'sealane_subscription_oldest_unsettled_seconds{subscription="behind",instance="n1"}', values: '0+60x29 0x5'}
      - {series: 'sealane_subscription_lag_seconds{subscription="behind",instance="n1"}', values: '0+60x29 0x5'}
      - {series: 'sealane_subscription_oldest_unsettled_seconds{subscription="full",instance="n1"}', values: '0+60x29 0x5'}
      - {series: 'sealane_subscription_blocked{subscription="full",instance="n1"}', values: '0x20 1x8 0x5'}
    promql_expr_test:
      - eval_time: 24m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 28m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneGroupStuck",cluster_id="c1",subscription="hung"}', value: 1}
          - {labels: '{alertname="SealaneSubscriptionLagging",cluster_id="c1",subscription="behind"}', value: 1}
          - {labels: '{alertname="SealaneSubscriptionBlocked",cluster_id="c1",subscription="full"}', value: 1}
      - eval_time: 32m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: a group needs consumers only while it has work
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_subscription_pending{subscription="a",instance="n1"}', values: '3x30'}
      - {series: 'sealane_subscription_consumers{subscription="a",instance="n1"}', values: '0x20 1x9'}
      - {series: 'sealane_subscription_pending{subscription="b",instance="n1"}', values: '0x30'}
      - {series: 'sealane_subscription_consumers{subscription="b",instance="n1"}', values: '0x30'}
    promql_expr_test:
      - eval_time: 18m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneGroupWithoutConsumers",cluster_id="c1",subscription="a"}', value: 1}
      - eval_time: 25m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: lag is unknown only if no node can read it
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n2"}', values: '1x60'}
      - {series: 'sealane_subscription_status{subscription="a",instance="n1",status="unknown"}', values: '1x20'}
      - {series: 'sealane_subscription_lag{subscription="a",instance="n2"}', values: '0x9 stale'}
    promql_expr_test:
      - eval_time: 8m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 17m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneSubscriptionLagUnknown",cluster_id="c1",subscription="a"}', value: 1}

  - name: new losses fire, and old ones do not
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x60'}
      - {series: 'sealane_stream_dropped_unread_total{stream="orders",instance="n1"}', values: '5x5 9x30'}
      - {series: 'sealane_subscription_failed_total{subscription="a",result="discarded",instance="n1"}', values: '5x5 9x30'}
    promql_expr_test:
      - eval_time: 4m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 8m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneStreamDropsUnread",cluster_id="c1",stream="orders"}', value: 1}
          - {labels: '{alertname="SealaneGroupGivesUp",cluster_id="c1",subscription="a",result="discarded"}', value: 1}
      - eval_time: 30m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: an outbox with a parked row, whose database then goes away
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x30'}
      - {series: 'sealane_outbox_up{job="shop"}', values: '1x19 0x10'}
      - {series: 'sealane_outbox_parked{job="shop"}', values: '0x4 1x14 stale'}
      - {series: 'sealane_outbox_lag_seconds{job="shop"}', values: '0x4 0+60x14 stale'}
    promql_expr_test:
      - eval_time: 3m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 18m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxRowsParked",job="shop"}', value: 1}
          - {labels: '{alertname="SealaneOutboxLagging",job="shop"}', value: 1}
      - eval_time: 27m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",job="shop"}', value: 1}

  - name: possible duplicates fire, also if they precede the first scrape
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{cluster_id="c1",instance="n1"}', values: '1x80'}
      - {series: 'sealane_outbox_possible_duplicates_total{job="shop"}', values: '2x70 3x10'}
      - {series: 'sealane_outbox_possible_duplicate_age_seconds{job="shop"}', values: '10+60x70 10+60x10'}
      - {series: 'sealane_outbox_possible_duplicates_total{job="other"}', values: '0x80'}
    promql_expr_test:
      - eval_time: 2m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxPossibleDuplicates",job="shop"}', value: 1}
      - eval_time: 65m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 75m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxPossibleDuplicates",job="shop"}', value: 1}

  # From here on, the targets a1 to a3 are the nodes n1 to n3 of cluster a, and b1 is n1 of cluster b in the same job.
  - name: a cluster loses its majority beside a healthy one, and the survivor is not blamed
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a",job="sealane"}', values: '1x25'}
      - {series: 'sealane_build_info{instance="a1",node="n1",job="sealane"}', values: '1x25'}
      - {series: 'sealane_finding{instance="a1",kind="no_majority",node="n1",severity="problem",job="sealane"}', values: '_x5 1x20'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a",job="sealane"}', values: '1x4 stale'}
      - {series: 'up{instance="a2",job="sealane"}', values: '1x4 0x20'}
      - {series: 'sealane_cluster_info{instance="b1",cluster_id="b",job="sealane"}', values: '1x25'}
      - {series: 'sealane_build_info{instance="b1",node="n1",job="sealane"}', values: '1x25'}
      - {series: 'sealane_shard_leading{instance="b1",job="sealane",shard="0"}', values: '1x25'}
    promql_expr_test:
      - eval_time: 4m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 6m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneShardWithoutLeader",cluster_id="a",job="sealane"}', value: 1}
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneShardWithoutLeader",cluster_id="a",job="sealane"}', value: 1}
          - {labels: '{alertname="SealaneDown",cluster_id="a",job="sealane",instance="a2"}', value: 1}

  - name: a node that cannot dial, and is then cut off, is the only one named
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x15'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a"}', values: '1x15'}
      - {series: 'sealane_cluster_info{instance="a3",cluster_id="a"}', values: '1x15'}
      - {series: 'sealane_build_info{instance="a3",node="n3"}', values: '1x15'}
      - {series: 'sealane_finding{instance="a1",kind="cannot_dial_peers",node="n3",severity="problem"}', values: '1x3 stale'}
      - {series: 'sealane_finding{instance="a2",kind="cannot_dial_peers",node="n3",severity="problem"}', values: '1x3 stale'}
      - {series: 'sealane_finding{instance="a1",kind="node_unreachable",node="n3",severity="problem"}', values: '_x4 1x10'}
      - {series: 'sealane_finding{instance="a3",kind="no_majority",node="n3",severity="problem"}', values: '_x4 1x10'}
      - {series: 'sealane_node_reachable{instance="a3",peer="n1"}', values: '0x15'}
      - {series: 'sealane_node_reachable{instance="a3",peer="n2"}', values: '0x15'}
    promql_expr_test:
      - eval_time: 6m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneNodeOutOfReach",cluster_id="a",node="n3",peer="n3"}', value: 1}
      - eval_time: 12m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneNodeOutOfReach",cluster_id="a",node="n3",peer="n3"}', value: 1}

  - name: a node without egress blames no receiver, and hides no receiver that fails for another node or cluster
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x40'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a"}', values: '1x40'}
      - {series: 'sealane_cluster_info{instance="b1",cluster_id="b"}', values: '1x40'}
      - {series: 'sealane_build_info{instance="a1",node="n1"}', values: '1x40'}
      - {series: 'sealane_build_info{instance="a2",node="n2"}', values: '1x40'}
      - {series: 'sealane_build_info{instance="b1",node="n1"}', values: '1x40'}
      - {series: 'sealane_finding{instance="a1",kind="egress_down",node="n1",severity="problem"}', values: '1x40'}
      - {series: 'sealane_finding{instance="a2",kind="egress_down",node="n1",severity="problem"}', values: '1x40'}
      - {series: 'sealane_troubled_destination{cause="circuit_open",instance="a1",destination="sound"}', values: '1x40'}
      - {series: 'sealane_lane_messages{instance="a1",destination="sound",state="scheduled"}', values: '20000+10x40'}
      - {series: 'sealane_troubled_destination_oldest_due_seconds{instance="a1",destination="slow"}', values: '4000x40'}
      - {series: 'sealane_troubled_destination{cause="circuit_open",instance="a2",destination="down"}', values: '1x40'}
      - {series: 'sealane_troubled_destination{cause="circuit_open",instance="b1",destination="down"}', values: '1x40'}
    promql_expr_test:
      - eval_time: 40m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneProblem",cluster_id="a",kind="egress_down",node="n1"}', value: 1}
          - {labels: '{alertname="SealaneDestinationDown",cluster_id="a",destination="down"}', value: 1}
          - {labels: '{alertname="SealaneDestinationDown",cluster_id="b",destination="down"}', value: 1}

  - name: a rolling upgrade from release 0.9 with slow restarts fires nothing
    interval: 1m
    input_series:
      - {series: 'up{instance="a1",job="sealane"}', values: '1 0 0 1x20'}
      - {series: 'sealane_build_info{instance="a1",node="n1",job="sealane"}', values: '1 stale _ 1x20'}
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a",job="sealane"}', values: '_x3 1x20'}
      - {series: 'sealane_finding{instance="a1",kind="no_majority",node="n1",severity="problem",job="sealane"}', values: '_x3 1 stale'}
      - {series: 'sealane_finding{instance="a1",kind="voters_missing",severity="problem",job="sealane"}', values: '_x4 1x5 stale'}
      - {series: 'sealane_shard_leading{instance="a1",shard="0",job="sealane"}', values: '1 stale _ 0x20'}
      - {series: 'up{instance="a2",job="sealane"}', values: '1x4 0 0 1x16'}
      - {series: 'sealane_build_info{instance="a2",node="n2",job="sealane"}', values: '1x4 stale _ 1x16'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a",job="sealane"}', values: '_x7 1x16'}
      - {series: 'sealane_finding{instance="a2",kind="no_majority",node="n2",severity="problem",job="sealane"}', values: '_x7 1 stale'}
      - {series: 'up{instance="a3",job="sealane"}', values: '1x7 0 0 1x13'}
      - {series: 'sealane_build_info{instance="a3",node="n3",job="sealane"}', values: '1x7 stale _ 1x13'}
      - {series: 'sealane_cluster_info{instance="a3",cluster_id="a",job="sealane"}', values: '_x10 1x13'}
    promql_expr_test:
      - eval_time: 20m
        expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        exp_samples: []

  - name: nodes of release 0.9 keep their delivery alerts, each by itself, and are named after an hour
    interval: 1m
    input_series:
      - {series: 'sealane_build_info{instance="a1",node="n1"}', values: '1x70'}
      - {series: 'sealane_build_info{instance="b1",node="n1"}', values: '1x70'}
      - {series: 'sealane_troubled_destination{cause="circuit_open",instance="a1",destination="d"}', values: '1x70'}
      - {series: 'sealane_troubled_destination_oldest_due_seconds{instance="b1",destination="d"}', values: '4000x70'}
    promql_expr_test:
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneDestinationDown",cluster_id="a1",destination="d"}', value: 1}
          - {labels: '{alertname="SealaneMessagesOverdue",cluster_id="b1",destination="d"}', value: 1}
      - eval_time: 65m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing", alertname="SealaneFindingsMissing"})
        exp_samples:
          - {labels: '{alertname="SealaneFindingsMissing",cluster_id="a1",instance="a1"}', value: 1}
          - {labels: '{alertname="SealaneFindingsMissing",cluster_id="b1",instance="b1"}', value: 1}

  - name: a target that was restored and then stops belongs to its last cluster
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="before",job="sealane"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a",job="sealane"}', values: '_x5 1x4 stale'}
      - {series: 'up{instance="a1",job="sealane"}', values: '1x9 0x20'}
    promql_expr_test:
      - eval_time: 25m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneDown",cluster_id="a",job="sealane",instance="a1"}', value: 1}

  - name: each finding fires one alert, for its own cluster, until it ends
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x80'}
      - {series: 'sealane_cluster_info{instance="b1",cluster_id="b"}', values: '1x80'}
      - {series: 'sealane_finding{instance="a1",kind="no_leader",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="peer_port_closed",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="large_packets_lost",node="n3",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="too_few_copies",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="replica_quarantined",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="internal_error",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="replicas_differ",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="replica_behind",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="storage_damaged",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="clock_wrong",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="disk_low",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="disk_frozen",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="replica_stopped",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="entries_given_up",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="certificate_invalid",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="cluster_key_missing",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="log_time_ahead",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="of_a_later_release",node="n2",severity="problem"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="disk_filling",node="n2",severity="warning"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="certificate_ending",node="n2",severity="warning"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="backup_overdue",severity="warning"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="backup_failed",node="n2",severity="warning"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="archive_behind",severity="warning"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="of_a_later_release",severity="warning"}', values: '1x65 stale'}
      - {series: 'sealane_finding{instance="a1",kind="log_time_ahead",severity="warning"}', values: '1x65 stale'}
    promql_expr_test:
      - eval_time: 62m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneShardWithoutLeader",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneNodeOutOfReach",cluster_id="a",node="n2",peer="n2"}', value: 1}
          - {labels: '{alertname="SealaneNodeOutOfReach",cluster_id="a",node="n3",peer="n3"}', value: 1}
          - {labels: '{alertname="SealaneTooFewCopies",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneReplicaQuarantined",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneReplicasDifferWithoutMajority",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneReplicaBehind",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneInternalError",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneRefillNotFinished",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneClockNotTrusted",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneDiskLow",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneUrgentProblem",cluster_id="a",kind="disk_frozen",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneUrgentProblem",cluster_id="a",kind="replica_stopped",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneUrgentProblem",cluster_id="a",kind="entries_given_up",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneUrgentProblem",cluster_id="a",kind="certificate_invalid",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneUrgentProblem",cluster_id="a",kind="cluster_key_missing"}', value: 1}
          - {labels: '{alertname="SealaneUrgentProblem",cluster_id="a",kind="log_time_ahead"}', value: 1}
          - {labels: '{alertname="SealaneProblem",cluster_id="a",kind="of_a_later_release",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneDiskFills",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneCertificateEnds",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneBackupOverdue",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneBackupFails",cluster_id="a",node="n2"}', value: 1}
          - {labels: '{alertname="SealaneArchiveBehind",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneWarning",cluster_id="a",kind="of_a_later_release"}', value: 1}
          - {labels: '{alertname="SealaneWarning",cluster_id="a",kind="log_time_ahead"}', value: 1}
      - eval_time: 75m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: a burst of writes does not fire, and a disk at its limit fires without a break
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x40'}
      - {series: 'sealane_finding{instance="a1",kind="disk_filling",node="n1",severity="warning"}', values: '1x10 stale'}
      - {series: 'sealane_finding{instance="a1",kind="disk_low",node="n1",severity="problem"}', values: '_x30 1 stale 1 stale'}
    promql_expr_test:
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 33m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneDiskLow",cluster_id="a",node="n1"}', value: 1}

  - name: counters and gauges fire for their own cluster
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x370'}
      - {series: 'sealane_cluster_info{instance="b1",cluster_id="b"}', values: '1x370'}
      - {series: 'sealane_uncertain_oldest_seconds{instance="a1"}', values: '4000x30'}
      - {series: 'sealane_generations_ended_total{instance="a1",state="expired"}', values: '0+1x30'}
      - {series: 'sealane_destination_failed_age_seconds{instance="a1",destination="d",state="expired"}', values: '30x30'}
      - {series: 'sealane_build_info{instance="a1",node="n1"}', values: '1x30'}
      - {series: 'sealane_evidence_contradictions_total{instance="a1"}', values: '0+1x30'}
      - {series: 'sealane_proposals_held{instance="a1"}', values: '1x30'}
      - {series: 'sealane_raft_restarts_total{instance="a1"}', values: '0+1x30'}
      - {series: 'sealane_recovered_unknown_total{instance="a1"}', values: '0+1x30'}
      - {series: 'sealane_storage_background_errors_total{instance="a1"}', values: '0+1x30'}
      - {series: 'sealane_storage_slow_disk_total{instance="a1"}', values: '0x30'}
      - {series: 'sealane_storage_damaged_time_seconds{instance="a1"}', values: '0 60x29'}
      - {series: 'sealane_storage_damaged_time_seconds{instance="b1"}', values: '0x30'}
      - {series: 'sealane_troubled_destination{cause="exports_held",instance="a1",destination="d"}', values: '1x370'}
    promql_expr_test:
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneUncertainForLong",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneDeadLetters",cluster_id="a",destination="d",state="expired"}', value: 1}
          - {labels: '{alertname="SealaneEvidenceContradicts",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneCallersWait",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneTransfersHang",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneUnknownAfterFailover",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneDiskFails",cluster_id="a",instance="a1",node="n1"}', value: 1}
          - {labels: '{alertname="SealaneStorageDamaged",cluster_id="a",instance="a1"}', value: 1}
      - eval_time: 365m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneExportsHeld",cluster_id="a",destination="d"}', value: 1}

  # From here on, each pod that starts has a new address, and most jobs do not have sealane in their name.
  - name: all pods of one cluster are deleted, beside a cluster whose pods have the same names
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '1x4 stale'}
      - {series: 'up{instance="a1",job="pods",namespace="apps",pod="s-0"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="a2",job="pods",namespace="apps",pod="s-1",cluster_id="a"}', values: '1x4 stale'}
      - {series: 'up{instance="a2",job="pods",namespace="apps",pod="s-1"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="a3",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '_x20 1x10'}
      - {series: 'up{instance="a3",job="pods",namespace="apps",pod="s-0"}', values: '_x20 1x10'}
      - {series: 'sealane_cluster_info{instance="b1",job="pods",namespace="other",pod="s-0",cluster_id="b"}', values: '1x30'}
      - {series: 'up{instance="b1",job="pods",namespace="other",pod="s-0"}', values: '1x30'}
    promql_expr_test:
      - eval_time: 6m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 8m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneClusterGone",cluster_id="a",job="pods",namespace="apps"}', value: 1}
      - eval_time: 19m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneClusterGone",cluster_id="a",job="pods",namespace="apps"}', value: 1}
      - eval_time: 21m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: the successors of deleted pods never answer
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '1x4 stale'}
      - {series: 'up{instance="a1",job="pods",namespace="apps",pod="s-0"}', values: '1x4 stale'}
      - {series: 'up{instance="a2",job="pods",namespace="apps",pod="s-0"}', values: '_x6 0x10'}
    promql_expr_test:
      - eval_time: 10m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneClusterGone",cluster_id="a",job="pods",namespace="apps"}', value: 1}

  - name: a roll with slow starts fires nothing, and neither does the quick restart of a single pod
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '1x2 stale'}
      - {series: 'up{instance="a1",job="pods",namespace="apps",pod="s-0"}', values: '1x2 stale'}
      - {series: 'sealane_cluster_info{instance="a2",job="pods",namespace="apps",pod="s-1",cluster_id="a"}', values: '1x8 stale'}
      - {series: 'up{instance="a2",job="pods",namespace="apps",pod="s-1"}', values: '1x8 stale'}
      - {series: 'sealane_cluster_info{instance="a3",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '_x7 1x13'}
      - {series: 'up{instance="a3",job="pods",namespace="apps",pod="s-0"}', values: '_x7 1x13'}
      - {series: 'sealane_cluster_info{instance="a4",job="pods",namespace="apps",pod="s-1",cluster_id="a"}', values: '_x13 1x7'}
      - {series: 'up{instance="a4",job="pods",namespace="apps",pod="s-1"}', values: '_x13 1x7'}
      - {series: 'sealane_cluster_info{instance="b1",job="pods",namespace="single",pod="s-0",cluster_id="b"}', values: '1x4 stale'}
      - {series: 'up{instance="b1",job="pods",namespace="single",pod="s-0"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="b2",job="pods",namespace="single",pod="s-0",cluster_id="b"}', values: '_x6 1x14'}
      - {series: 'up{instance="b2",job="pods",namespace="single",pod="s-0"}', values: '_x6 1x14'}
    promql_expr_test:
      - eval_time: 20m
        expr: count_over_time(ALERTS{alertstate="firing"}[20m])
        exp_samples: []

  - name: a cluster is not gone after a restore into its pods, or when its job is renamed
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="pods",namespace="apps",pod="s-0",cluster_id="before"}', values: '1x4 stale'}
      - {series: 'up{instance="a1",job="pods",namespace="apps",pod="s-0"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="a2",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '_x15 1x10'}
      - {series: 'up{instance="a2",job="pods",namespace="apps",pod="s-0"}', values: '_x15 1x10'}
      - {series: 'sealane_cluster_info{instance="b1",job="old",namespace="other",pod="s-0",cluster_id="b"}', values: '1x4 stale'}
      - {series: 'up{instance="b1",job="old",namespace="other",pod="s-0"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="b1",job="new",namespace="other",pod="s-0",cluster_id="b"}', values: '_x5 1x20'}
      - {series: 'up{instance="b1",job="new",namespace="other",pod="s-0"}', values: '_x5 1x20'}
    promql_expr_test:
      - eval_time: 10m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneClusterGone",cluster_id="before",job="pods",namespace="apps"}', value: 1}
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: no pod has ever started
    interval: 1m
    input_series:
      - {series: 'up{instance="x",job="another-program"}', values: '1x15'}
    promql_expr_test:
      - eval_time: 5m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 12m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneNoNodes"}', value: 1}

  - name: the relays of one namespace are deleted, while those of another roll
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="pods",namespace="apps",pod="s-0",cluster_id="a"}', values: '1x20'}
      - {series: 'up{instance="a1",job="pods",namespace="apps",pod="s-0"}', values: '1x20'}
      - {series: 'sealane_outbox_up{instance="r1",job="relays",namespace="shop"}', values: '1x4 stale'}
      - {series: 'sealane_outbox_up{instance="r2",job="relays",namespace="blog"}', values: '1x4 stale'}
      - {series: 'sealane_outbox_up{instance="r3",job="relays",namespace="blog"}', values: '_x8 1x12'}
    promql_expr_test:
      - eval_time: 9m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",job="relays",namespace="shop"}', value: 1}

  - name: one relay of three fails, then all do, and then one recovers, beside a cluster whose relay works
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="sealane",cluster_id="a"}', values: '1x60'}
      - {series: 'sealane_outbox_up{instance="a1",job="sealane"}', values: '1x4 0x55'}
      - {series: 'sealane_cluster_info{instance="a2",job="sealane",cluster_id="a"}', values: '1x60'}
      - {series: 'sealane_outbox_up{instance="a2",job="sealane"}', values: '1x19 0x40'}
      - {series: 'sealane_cluster_info{instance="a3",job="sealane",cluster_id="a"}', values: '1x60'}
      - {series: 'sealane_outbox_up{instance="a3",job="sealane"}', values: '1x21 0x19 1x18'}
      - {series: 'sealane_cluster_info{instance="b1",job="sealane",cluster_id="b"}', values: '1x60'}
      - {series: 'sealane_outbox_up{instance="b1",job="sealane"}', values: '1x60'}
      - {series: 'sealane_outbox_lag_seconds{instance="a3",job="sealane"}', values: '0x21 60+60x19 0x18'}
    promql_expr_test:
      - eval_time: 18m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxRelayFails",severity="ticket",job="sealane",cluster_id="a",instance="a1"}', value: 1}
      - eval_time: 28m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",severity="page",job="sealane",cluster_id="a"}', value: 1}
      - eval_time: 40m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",severity="page",job="sealane",cluster_id="a"}', value: 1}
      - eval_time: 55m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxRelayFails",severity="ticket",job="sealane",cluster_id="a",instance="a1"}', value: 1}
          - {labels: '{alertname="SealaneOutboxRelayFails",severity="ticket",job="sealane",cluster_id="a",instance="a2"}', value: 1}

  - name: a relay fails for good, and the other one now and then
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="sealane",cluster_id="a"}', values: '1x20'}
      - {series: 'sealane_outbox_up{instance="a1",job="sealane"}', values: '0x20'}
      - {series: 'sealane_cluster_info{instance="a2",job="sealane",cluster_id="a"}', values: '1x20'}
      - {series: 'sealane_outbox_up{instance="a2",job="sealane"}', values: '1 0x2 1 0x2 1 0x2 1 0x2 1 0x3'}
    promql_expr_test:
      - eval_time: 15m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxRelayFails",severity="ticket",job="sealane",cluster_id="a",instance="a1"}', value: 1}

  - name: one separate relay does not answer, and then none does
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="sealane",cluster_id="a"}', values: '1x40'}
      - {series: 'sealane_outbox_up{instance="r1",job="sealane-relays"}', values: '1x4 stale'}
      - {series: 'up{instance="r1",job="sealane-relays"}', values: '1x4 0x35'}
      - {series: 'sealane_outbox_up{instance="r2",job="sealane-relays"}', values: '1x19 stale'}
      - {series: 'up{instance="r2",job="sealane-relays"}', values: '1x19 0x20'}
    promql_expr_test:
      - eval_time: 18m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxRelayFails",severity="ticket",job="sealane-relays",instance="r1"}', value: 1}
      - eval_time: 40m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",severity="page",job="sealane-relays"}', value: 1}

  - name: the only node with a relay is down in one cluster, and every node in another
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="sealane",cluster_id="a"}', values: '1x4 stale'}
      - {series: 'sealane_outbox_up{instance="a1",job="sealane"}', values: '1x4 stale'}
      - {series: 'up{instance="a1",job="sealane"}', values: '1x4 0x15'}
      - {series: 'sealane_cluster_info{instance="a2",job="sealane",cluster_id="a"}', values: '1x20'}
      - {series: 'sealane_cluster_info{instance="b1",job="sealane",cluster_id="b"}', values: '1x4 stale'}
      - {series: 'sealane_outbox_up{instance="b1",job="sealane"}', values: '1x4 stale'}
      - {series: 'up{instance="b1",job="sealane"}', values: '1x4 0x15'}
    promql_expr_test:
      - eval_time: 20m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",severity="page",job="sealane",cluster_id="a"}', value: 1}
          - {labels: '{alertname="SealaneDown",severity="page",job="sealane",cluster_id="a",instance="a1"}', value: 1}
          - {labels: '{alertname="SealaneDown",severity="page",job="sealane",cluster_id="b",instance="b1"}', value: 1}

  - name: one relay is removed on purpose, and later the last
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",job="sealane",cluster_id="a"}', values: '1x30'}
      - {series: 'sealane_outbox_up{instance="a1",job="sealane"}', values: '1x4 stale'}
      - {series: 'sealane_cluster_info{instance="a2",job="sealane",cluster_id="a"}', values: '1x30'}
      - {series: 'sealane_outbox_up{instance="a2",job="sealane"}', values: '1x19 stale'}
    promql_expr_test:
      - eval_time: 19m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 30m
        expr: count without (alertstate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneOutboxStopped",severity="page",job="sealane",cluster_id="a"}', value: 1}

  - name: a node that crashes twice reports the same count twice
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x50'}
      - {series: 'sealane_start_time_seconds{instance="a1"}', values: '0x29 1790x20'}
      - {series: 'sealane_recovered_unknown_total{instance="a1"}', values: '3x50'}
    promql_expr_test:
      - eval_time: 25m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []
      - eval_time: 35m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneUnknownAfterFailover",cluster_id="a"}', value: 1}
      - eval_time: 50m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: old counts fire nothing after a gap in the scrapes, nor in a Prometheus that is new
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x29 stale _x19 1x50'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a"}', values: '1x100'}
      - {series: 'sealane_build_info{instance="a1",node="n1"}', values: '1x29 stale _x19 1x50'}
      - {series: 'sealane_start_time_seconds{instance="a1"}', values: '-9000x29 stale _x19 -9000x50'}
      - {series: 'sealane_storage_slow_disk_total{instance="a1"}', values: '4x29 stale _x19 4x50'}
      - {series: 'sealane_recovered_unknown_total{instance="a1"}', values: '4x29 stale _x19 4x50'}
      - {series: 'sealane_raft_restarts_total{instance="a1"}', values: '4x29 stale _x19 4x50'}
      - {series: 'sealane_evidence_contradictions_total{instance="a1"}', values: '4x29 stale _x19 4x50'}
      - {series: 'sealane_generations_ended_total{instance="a1",state="expired"}', values: '4x29 stale _x19 4x50'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a1",stream="s"}', values: '4x29 stale _x19 4x50'}
      - {series: 'sealane_subscription_failed_total{instance="a1",subscription="g"}', values: '4x29 stale _x19 4x50'}
    promql_expr_test:
      - eval_time: 100m
        expr: count_over_time(ALERTS{alertstate="firing"}[100m])
        exp_samples: []

  - name: a relay's old duplicates do not fire again after a gap in the scrapes
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x80'}
      - {series: 'sealane_outbox_possible_duplicates_total{job="shop"}', values: '2x9 stale _x4 2x65'}
    promql_expr_test:
      - eval_time: 72m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: a new pod's old losses fire nothing, and those since its predecessor's last scrape do
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x29 stale'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a"}', values: '_x31 1x20'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a1",stream="old"}', values: '5x29 stale'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a2",stream="old"}', values: '_x31 5x20'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a1",stream="more"}', values: '5x29 stale'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a2",stream="more"}', values: '_x31 6x20'}
      - {series: 'sealane_subscription_failed_total{instance="a1",subscription="old"}', values: '5x29 stale'}
      - {series: 'sealane_subscription_failed_total{instance="a2",subscription="old"}', values: '_x31 5x20'}
      - {series: 'sealane_subscription_failed_total{instance="a1",subscription="more"}', values: '5x29 stale'}
      - {series: 'sealane_subscription_failed_total{instance="a2",subscription="more"}', values: '_x31 6x20'}
    promql_expr_test:
      - eval_time: 35m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneStreamDropsUnread",cluster_id="a",stream="more"}', value: 1}
          - {labels: '{alertname="SealaneGroupGivesUp",cluster_id="a",subscription="more"}', value: 1}
      - eval_time: 50m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples: []

  - name: a first loss fires at once although its series begins above 0, also in a Prometheus that is new
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x70'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a1",stream="s"}', values: '_x3 5x67'}
      - {series: 'sealane_stream_dropped_unread_age_seconds{instance="a1",stream="s"}', values: '_x3 20+60x67'}
      - {series: 'sealane_subscription_failed_total{instance="a1",subscription="g"}', values: '_x3 5x67'}
      - {series: 'sealane_subscription_failed_age_seconds{instance="a1",subscription="g"}', values: '_x3 20+60x67'}
      - {series: 'sealane_destination_failed_age_seconds{instance="a1",destination="d"}', values: '_x3 20+60x59 stale'}
    promql_expr_test:
      - eval_time: 3m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneStreamDropsUnread",cluster_id="a",stream="s"}', value: 1}
          - {labels: '{alertname="SealaneGroupGivesUp",cluster_id="a",subscription="g"}', value: 1}
          - {labels: '{alertname="SealaneDeadLetters",cluster_id="a",destination="d"}', value: 1}
      - eval_time: 70m
        expr: count_over_time(ALERTS{alertstate="firing"}[52m])
        exp_samples: []

  - name: old losses fire nothing when they get series again after hours, on the same node or on another
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x150'}
      - {series: 'sealane_cluster_info{instance="a2",cluster_id="a"}', values: '1x150'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a1",stream="s"}', values: '5x9 stale _x109 5x30'}
      - {series: 'sealane_stream_dropped_unread_age_seconds{instance="a1",stream="s"}', values: '1000+60x9 stale _x109 8200+60x30'}
      - {series: 'sealane_subscription_failed_total{instance="a1",subscription="g"}', values: '5x9 stale'}
      - {series: 'sealane_subscription_failed_total{instance="a2",subscription="g"}', values: '_x120 5x30'}
      - {series: 'sealane_subscription_failed_age_seconds{instance="a2",subscription="g"}', values: '_x120 8200+60x30'}
      - {series: 'sealane_destination_failed_age_seconds{instance="a1",destination="d"}', values: '1000+60x9 stale'}
      - {series: 'sealane_destination_failed_age_seconds{instance="a2",destination="d"}', values: '_x10 1600+60x30 stale'}
      - {series: 'sealane_outbox_possible_duplicates_total{job="shop"}', values: '2x150'}
      - {series: 'sealane_outbox_possible_duplicate_age_seconds{job="shop"}', values: '4000+60x150'}
    promql_expr_test:
      - eval_time: 150m
        expr: count_over_time(ALERTS{alertstate="firing"}[150m])
        exp_samples: []

  - name: a loss early in a long outage of Prometheus fires afterwards
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x9 _x30 1x5'}
      - {series: 'sealane_stream_dropped_unread_total{instance="a1",stream="s"}', values: '0x9 _x30 5x5'}
      - {series: 'sealane_stream_dropped_unread_age_seconds{instance="a1",stream="s"}', values: '_x40 1700+60x5'}
    promql_expr_test:
      - eval_time: 41m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneStreamDropsUnread",cluster_id="a",stream="s"}', value: 1}

  - name: one customer's open circuit hides no other customer's overdue endpoint of the same name
    interval: 1m
    input_series:
      - {series: 'sealane_cluster_info{instance="a1",cluster_id="a"}', values: '1x20'}
      - {series: 'sealane_troubled_destination{instance="a1",namespace="acme",destination="main",cause="circuit_open"}', values: '1x20'}
      - {series: 'sealane_troubled_destination_oldest_due_seconds{instance="a1",namespace="acme",destination="main"}', values: '4000x20'}
      - {series: 'sealane_troubled_destination_oldest_due_seconds{instance="a1",namespace="globex",destination="main"}', values: '4000x20'}
    promql_expr_test:
      - eval_time: 20m
        expr: count without (alertstate, severity) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SealaneDestinationDown",cluster_id="a",namespace="acme",destination="main"}', value: 1}
          - {labels: '{alertname="SealaneMessagesOverdue",cluster_id="a",namespace="globex",destination="main"}', value: 1}
