# Rules for Prometheus, on the metrics of `quorate serve --http` and `quorate council serve --http`.
# Give each group or cluster a job of its own, with a name that begins with "quorate".
groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job=~"quorate.*"} == 0 or quorate_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} does not answer"
          description: "A group of n voters works while more than half of them run."
      - alert: QuorateNoLeader
        expr: max by (job) (quorate_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No node of {{ $labels.job }} knows a leader"
          description: "Leases are neither granted nor renewed. Look at the connections between the nodes, and at their disks."
      - alert: QuorateNoByzantineQuorum
        expr: max by (job) (quorate_ready and (quorate_view or quorate_council_view)) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No member of the Byzantine group {{ $labels.job }} is ready"
          description: "A group of 3f + 1 members needs 2f + 1 of them. /readyz of each member says what it lacks."
      - alert: QuorateGroupWithoutQuorum
        # All nodes must say so, because one that is cut off finds no quorum in any group. At most 16 groups are named.
        expr: max by (job, group) (quorate_group_without_quorum) and on (job) min by (job) (quorate_groups_without_quorum) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Group {{ $labels.group }} of {{ $labels.job }} has no quorum"
          description: "`quorate status --group 0` names the nodes that it lacks. Start them, or run `quorate group restore` if they are lost."
      - alert: QuorateGroupWithoutLeader
        expr: quorate_groups_stalled > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.instance }} knows no leader in {{ $value }} groups, although their nodes answer"
          description: "`quorate status --group 0` names them. Look at the disks of their nodes."
      - alert: QuorateTooFewReplicas
        expr: min by (job) (quorate_groups_under_replicated) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} groups of {{ $labels.job }} lack a replica"
          description: "`quorate status --group 0` names them and the nodes. Start these, or run `quorate node replace`."
      - alert: QuorateReplicaStopped
        expr: quorate_groups_stopped > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} have stopped"
          description: "Its log names the groups, the entries and the panics. Start a program that can apply these entries."
      - alert: QuorateReplicasDiffer
        expr: quorate_mismatch_first_entry
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ $own := printf "{job=%q,instance=%q,member=%q}" $labels.job $labels.instance $labels.member -}}
            {{ $labels.instance }} differs from member {{ $labels.member }} in group
            {{ print "quorate_mismatch_group" $own | query | first | value | printf "%.0f" }}, because of one of the entries
            {{ printf "%.0f" $value }} to {{ print "quorate_mismatch_last_entry" $own | query | first | value | printf "%.0f" }}
      - alert: QuorateMemberCutOff
        expr: quorate_has_leader == 0 and on (job) max by (job) (quorate_has_leader) == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} knows no leader, although its group has one"
          description: "The group tolerates one failure less. Look at the node's connections; its log names the members that it hears."
      - alert: QuorateMemberSilent
        # In a cluster each node watches all others, and one that is cut off must not accuse them.
        expr: quantile by (job, node) (0.5, quorate_follower_silent_seconds) > 10
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has not heard node {{ $labels.node }} for {{ $value | humanizeDuration }}"
          description: "The group tolerates one failure less. Start the node, repair its connections, or remove it with `quorate node remove`."
      - alert: QuorateNodeNotReady
        # The rules above name a node that is down or knows no leader.
        expr: quorate_ready == 0 unless (quorate_up == 0 or quorate_has_leader == 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} cannot store, or cannot get a write through"
          description: "Its /readyz says why: its disk, or the members that it does not reach."
      - alert: QuorateTwoLeaders
        expr: sum by (job) (quorate_is_leader) > 1 or sum by (job) (quorate_groups_led) > max by (job) (quorate_groups) + 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "More than one node of {{ $labels.job }} believes that it leads the same group"
          description: "One of them is cut off from the others. Only the one with the highest term can commit."
      - alert: QuorateLeaderChanges
        expr: increase(quorate_leader_changes_total[15m]) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.instance }} has changed {{ $value | humanize }} times in 15 minutes"
          description: "The election timeout is too short for the network or the disks, or a node restarts again and again."
      - alert: QuorateApplyLag
        expr: quorate_log_committed - quorate_log_applied > 5000 or quorate_groups_apply_lag > 5000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value | humanize }} committed entries left to apply"
      - alert: QuorateMemberLies
        # The gauges last until the member is replaced, also if the lie came before the first scrape or a restart.
        expr: max by (job, instance) (quorate_accused > 0 or quorate_council_accused > 0 or quorate_groups_with_liar > 0)
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has proved that a member of its Byzantine group lies"
          description: "Its log names the member, and the file with the evidence. Replace the member."
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 14 days, or has expired"
          description: "Members and clients refuse the node from then on. Replace the file; `quorate keys` makes a new one."
      - alert: QuorateLeasesNearlyFull
        expr: quorate_leases / quorate_leases_limit > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the leases that the group can hold are taken"
      - alert: QuorateStateNearlyFull
        expr: quorate_state_bytes / quorate_state_limit_bytes >= 0.8 or quorate_state_too_large == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The state of {{ $labels.instance }} has nearly outgrown its snapshots, or has done so"
          description: "Above the limit the group takes only commands that make the state smaller. Remove something from it."
      - alert: QuorateSlowSyncs
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_sync_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One of 100 writes of {{ $labels.instance }} needs {{ $value | humanizeDuration }} or more to become durable"
          description: "The disk is too slow or shared with other programs. A leader whose disk is silent for an election timeout steps down."
      - alert: QuorateSlowCommits
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_commit_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One of 100 commands waits {{ $value | humanizeDuration }} or more at the leader {{ $labels.instance }}"
          description: "Compare quorate_sync_seconds of all nodes, and quorate_follower_lag: a quorum needs fast disks and connections."
      - alert: QuorateClockDifference
        # If all clocks are equally far ahead, they agree, and the group's time is behind after an outage or a restore.
        expr: quorate_clock_ahead_seconds - on (job) group_left min by (job) (quorate_clock_ahead_seconds) > 1 or quorate_clock_behind_seconds > 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from the group's time by {{ $value | humanizeDuration }}"
          description: "Writes and leases are not affected. Check the time synchronization of the node. If all nodes report this and their clocks are right, the clocks were ahead earlier."
