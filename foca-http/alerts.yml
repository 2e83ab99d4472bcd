# Prometheus alerting rules for foca agents and applications that export /metrics.
#
# The `name` label of foca_member_* is the member that is down or left. If the scraped target has a `name` label too,
# Prometheus keeps the target's and moves the member's to `exported_name`. The first branch of each `or` moves it back.
# `up` tells the two cases apart, because it has only the target's labels. The outer `label_replace` does the same for `addr`.
groups:
- name: foca
  rules:
  # Every scraped node reports a failed member, so aggregate to get one alert per member.
  - alert: MemberDown
    expr: |
      max by (addr, name) (time() - label_replace(
        label_replace(foca_member_down_timestamp_seconds and on (job, instance, name) up, "name", "$1", "exported_name", "(.*)")
        or
        (foca_member_down_timestamp_seconds unless on (job, instance, name) up),
        "addr", "$1", "exported_addr", "(.+)"
      )) > 60
    annotations:
      summary: '{{ if $labels.name }}{{ $labels.name }}, {{ end }}{{ $labels.addr }} is down'
  # Nodes disagree about the membership, as in a network partition. Constant churn also fires it.
  # If targets have a `cluster` label, the metric's is `exported_cluster`, and nodes are compared only if both are equal.
  - alert: ClusterSplit
    expr: count by (cluster, exported_cluster) (count_values by (cluster, exported_cluster) ("view", foca_view_hash)) > 1
    for: 2m
    annotations:
      summary: 'members of cluster {{ or $labels.exported_cluster $labels.cluster }} see {{ $value }} different clusters'
  # A member left gracefully and did not return, as after a failed update. `forget` resolves it.
  # Unnamed members are excluded, because they may have returned at another address.
  - alert: MemberLeft
    expr: |
      max by (addr, name) (time() - label_replace(
        label_replace(foca_member_left_timestamp_seconds{exported_name!=""}, "name", "$1", "exported_name", "(.*)")
        or
        (foca_member_left_timestamp_seconds{name!=""} unless on (job, instance, name) up),
        "addr", "$1", "exported_addr", "(.+)"
      )) > 900
    annotations:
      summary: '{{ $labels.name }}, {{ $labels.addr }} left and did not return'
  # A fault that needs an operator, such as a file that cannot be written. `foca-agent info` has the details.
  # If targets have a `kind` label, the fault's is `exported_kind`.
  - alert: LastingFault
    expr: foca_fault == 1 or foca_agent_fault == 1
    for: 5m
    annotations:
      summary: '{{ $labels.instance }} has the fault {{ or $labels.exported_kind $labels.kind }}'
