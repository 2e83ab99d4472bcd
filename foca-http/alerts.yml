# Prometheus alerting rules for foca agents and applications that export /metrics. Scrape at least once a minute.
#
# Nodes belong to one cluster if their `cluster` labels are equal. If targets have a `cluster` label too, the metric's is
# `exported_cluster`, and both must be equal.
#
# The `name` label of foca_member_* is the member that is down or left. If the scraped target has a `name` label too,
# Prometheus keeps the target's and moves the member's to `exported_name`. The first branch of each `or` moves it back.
# `up` tells the two cases apart, because it has only the target's labels. The outer `label_replace` does the same for `addr`.
#
# No delay is measured with a member's timestamp, because its clock may be wrong.
#
# Some alerts are only for agents, which alone export foca_log_lines_dropped_total. An application may be scaled to zero, or
# serve the metrics of several processes on one port.
groups:
- name: foca
  rules:
  # How many members each node sees alive, labelled with its cluster.
  - record: foca:members_alive
    expr: 0 * foca_view_hash + on (job, instance) group_left () max by (job, instance) (foca_members{state="alive"})
  # Nodes on a smaller side of a partition: they have lost several members, and another node sees more than they do.
  # That node must list a departure itself. Otherwise it may have just started, and not know of earlier failures.
  - record: foca:cut_off
    expr: |
      foca:members_alive < on (cluster, exported_cluster) group_left () max by (cluster, exported_cluster) (
        foca:members_alive and on (job, instance) foca_members{state=~"down|left"} > 0
      )
      and on (job, instance) foca_members{state="down"} > 1
  - record: foca:agents_scraped
    expr: count by (cluster, exported_cluster) (foca_view_hash and on (job, instance) foca_log_lines_dropped_total)

  # Every scraped node reports a failed member, so aggregate to get one alert per member.
  # Nodes that are cut off report all the healthy members, so they are ignored.
  - alert: MemberDown
    expr: |
      max by (addr, name) (time() - label_replace(
        label_replace(foca_member_down_timestamp_seconds and on (job, instance, name) up, "name", "$1", "exported_name", "(.*)")
        or
        (foca_member_down_timestamp_seconds unless on (job, instance, name) up),
        "addr", "$1", "exported_addr", "(.+)"
      ) unless on (job, instance) foca:cut_off)
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: '{{ if $labels.name }}{{ $labels.name }}, {{ end }}{{ $labels.addr }} is down'
      description: 'Run `foca-agent info` on that host. If it is retired, run `foca-agent forget` with its address on another.'
  # Nodes disagree about the membership. In a rollout they do so too, but all their views keep changing, so one view
  # must have been stable for two minutes.
  - alert: ClusterSplit
    expr: |
      count by (cluster, exported_cluster) (count_values by (cluster, exported_cluster) ("view", foca_view_hash)) > 1
      and on (cluster, exported_cluster) (foca_view_hash == foca_view_hash offset 2m and changes(foca_view_hash[2m]) == 0)
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: 'members of cluster {{ or $labels.exported_cluster $labels.cluster }} see {{ $value }} different clusters'
      description: 'Run `foca-agent members` to find the sides, and `foca-agent info` on the smaller one.'
  # All other alerts need a running node. This one ends a day after the last scrape.
  - alert: ClusterUnreachable
    expr: last_over_time(foca:agents_scraped[1d]) unless foca:agents_scraped
    for: 3m
    labels: {severity: critical}
    annotations:
      summary: 'no agent of cluster {{ or $labels.exported_cluster $labels.cluster }} can be scraped'
      description: 'Run `journalctl -u foca-agent -p warning` on any host. If the cluster is retired, silence this alert for a day.'
  # A member left gracefully and did not return, as after a failed update. An equal timestamp means the same departure.
  # Unnamed members are excluded, because they may have returned at another address.
  - alert: MemberLeft
    expr: |
      max by (addr, name) (time() - label_replace(
        label_replace(
          foca_member_left_timestamp_seconds{exported_name!=""} == foca_member_left_timestamp_seconds offset 15m,
          "name", "$1", "exported_name", "(.*)"
        )
        or
        (foca_member_left_timestamp_seconds{name!=""} == foca_member_left_timestamp_seconds offset 15m unless on (job, instance, name) up),
        "addr", "$1", "exported_addr", "(.+)"
      ))
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.name }}, {{ $labels.addr }} left and did not return'
      description: 'Run `systemctl status foca-agent` on that host. If it is retired, run `foca-agent forget` with its address on another.'
  # A member that returns within a minute never fires MemberDown. Setting the clock changes the start time too, but resets no counter.
  - alert: AgentRestarting
    expr: |
      changes(process_start_time_seconds[15m]) >= 5 and resets(foca_bytes_sent_total[15m]) > 0
      and last_over_time(foca_log_lines_dropped_total[15m])
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.instance }} keeps restarting'
      description: 'Run `journalctl -u foca-agent` on that host to see why it exits.'
  - alert: AgentStalling
    expr: increase(foca_driver_stalls_total[15m]) >= 5 and last_over_time(foca_log_lines_dropped_total[15m])
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.instance }} keeps stalling'
      description: 'Run `vmstat 1` on that host to look for swapping or a lack of CPU.'
  # A failing `members` handler is a LastingFault, and a query handler's exit code is a response to its caller.
  - alert: HandlerFailing
    expr: |
      sum without (result) (
        increase(foca_handler_runs_total{result!="ok", on!="members"}[30m])
        unless foca_handler_runs_total{result="failed", on=~"query[^,]*(,query[^,]*)*"}
      ) >= 3 > sum without (result) (increase(foca_handler_runs_total{result="ok"}[30m]))
    labels: {severity: warning}
    annotations:
      summary: 'handler {{ $labels.handler }} ({{ $labels.on }}) on {{ $labels.instance }} fails, times out or drops events'
      description: 'Run `foca-agent info` on that host. The log has the stderr of each failed run.'
  # A fault that needs an operator, such as a file that cannot be written.
  # If targets have a `kind` label, the fault's is `exported_kind`.
  - alert: LastingFault
    expr: foca_fault == 1 or foca_agent_fault == 1
    for: 5m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.instance }} has the fault {{ or $labels.exported_kind $labels.kind }}'
      description: 'Run `foca-agent info` on that host for the details.'
