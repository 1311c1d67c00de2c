# Alerts for Prometheus: name this file under rule_files, or put its groups into the spec of a PrometheusRule.
# Targets belong to one cluster if they agree in the labels job, namespace and cluster, of which the last two are optional.
# page: somebody has to act now; ticket: within days; info: normal operation.
# They work with /metrics?apps=active. Backends and limits of customers have their own alerts, with "Customer" in the name.
groups:
- name: innkeeper
  rules:
  # Nodes with a lease have a leader, even if it has other labels, as it may for gateway nodes or the nodes of one region.
  # The last line is for a cluster without targets: all of its pods wait for a machine, or it was removed. It fires for an hour.
  - alert: InnkeeperNoMajority
    expr: |
      sum by (cluster, namespace, job) (innkeeper_leader) == 0 unless on (cluster, namespace, job) innkeeper_lease_held == 1
      or group by (cluster, namespace, job) (up == 0) and group by (cluster, namespace, job) (max_over_time(innkeeper_leader[7d])) unless group by (cluster, namespace, job) (innkeeper_leader)
      or group by (cluster, namespace, job) (max_over_time(innkeeper_leader[1h])) unless group by (cluster, namespace, job) (innkeeper_leader)
    for: 30s
    labels: {severity: page}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: no leader. Clients are disconnected, and no channel becomes occupied or vacated"
      action: "Start the nodes that are down, on their own disks. docs/operate/operations.md, Quorum loss"
  # A cluster has one leader, and a deposed one steps down within seconds. The other rules would treat these clusters as one.
  - alert: InnkeeperClustersShareLabels
    expr: sum by (cluster, namespace, job) (innkeeper_leader) > 1
    for: 15m
    labels: {severity: ticket}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} has {{ $value }} leaders, so several clusters share these labels and one can hide the failure of another"
      action: "Give each cluster its own job, namespace or cluster label, and scrape each node only once. docs/operate/monitoring.md, Alerts"
  # The first line is for a target that does not answer. The rest is for a node that service discovery has dropped, as Kubernetes
  # does with a pod that has no address: the job has lost a target, and no remaining node has a link to that member.
  - alert: InnkeeperNodeDown
    expr: |
      (up == 0 and on (cluster, namespace, job, instance) max_over_time(innkeeper_lease_held[7d]) == 1)
      or (
        max by (cluster, namespace, job, node) (innkeeper_link_up) == 0
        and on (cluster, namespace, job) count by (cluster, namespace, job) (up) < max_over_time(count by (cluster, namespace, job) (innkeeper_lease_held)[7d:1m])
      )
    for: 2m
    labels: {severity: ticket}
    annotations:
      summary: "Node {{ or $labels.instance $labels.node }} is down. The other nodes serve its channels"
      action: "Start it again or replace it. After a scale-down, run innkeeper cluster remove NODE. docs/operate/operations.md, Replace a dead node"
  - alert: InnkeeperNodeServesNobody
    expr: innkeeper_lease_held == 0
    for: 1m
    labels: {severity: page}
    annotations:
      summary: "{{ $labels.instance }} is running but cannot reach a quorum, so it serves no clients"
      action: "Run innkeeper health on that node to see the reason"
  - alert: InnkeeperPartitionsNotServed
    expr: sum by (cluster, namespace, job) (innkeeper_partitions{state="rebuilding"}) > 0
    for: 1m
    labels: {severity: page}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: {{ $value }} partitions have been unavailable for a minute"
      action: "Run innkeeper cluster members: a node that is listed as alive may be unreachable from the others"
  # A single core node has no replicas. Gateway nodes hold a lease too, but own no partitions.
  - alert: InnkeeperNoReplica
    expr: |
      sum by (cluster, namespace, job) (innkeeper_partitions_uncopied) > 0
      and count by (cluster, namespace, job) (innkeeper_lease_held == 1 and ignoring (state) innkeeper_partitions > 0) > 1
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: {{ $value }} partitions have no replica, so another node failure may lose messages"
      action: "Check the links between the nodes: innkeeper cluster status"
  - alert: InnkeeperBackupOverdue
    expr: max by (cluster, namespace, job) (innkeeper_health_problem{kind="backup_overdue"})
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: no scheduled backup has succeeded for two intervals"
      action: "Read the log of the service or pod innkeeper-backup. docs/operate/backups.md, Schedule backups"
  # This covers every problem in innkeeper status that has no alert of its own, including kinds that later versions add.
  - alert: InnkeeperDegraded
    expr: |
      max by (cluster, namespace, job, kind, node, app, rule) (innkeeper_health_problem{
        severity!="info",
        kind!~"no_quorum|no_leader|no_lease|node_down|node_impaired|node_overloaded|low_resources|data_damaged|under_replicated|clock.*|certificate_.*|app_out_of_memory|rule_failing|rule_paused|workers_lacking|backup_overdue"
      })
    for: 10m
    labels: {severity: ticket}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }} is degraded: {{ $labels.kind }} {{ $labels.node }}{{ $labels.app }} {{ $labels.rule }}"
      action: "Run innkeeper status to see the problem and its remedy"
  - alert: InnkeeperOverloaded
    expr: sum by (cluster, namespace, job, instance) (rate(innkeeper_publishes_overloaded_total[5m])) > 0
    for: 10m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} rejects publishes because an app publishes faster than the cluster can accept"
      action: "Limit the busiest app, or add bandwidth or nodes. docs/operate/overload.md"
  - alert: InnkeeperDeliveriesSkipped
    expr: sum by (cluster, namespace, job, instance) (rate(innkeeper_deliveries_skipped_total[5m])) > 0
    for: 10m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} skips deliveries because a node with subscribers cannot keep up, so they arrive late or not at all"
      action: "Find the slow link with innkeeper_link_delay_seconds, and add bandwidth or limit the busiest app. docs/operate/overload.md"
  - alert: InnkeeperShortOfCPU
    expr: sum by (cluster, namespace, job, instance, cause) (rate(innkeeper_cpu_stalled_seconds_total[5m])) > 0.05
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} gets no CPU for {{ $value | humanizePercentage }} of the time ({{ $labels.cause }}) and may miss its lease"
      action: "If the cause is throttled, raise the CPU quota. If crowded, move other workloads off the machine. If busy, add nodes"
  - alert: InnkeeperRefusesClients
    expr: max by (cluster, namespace, job, instance, resource) (innkeeper_short) == 1
    for: 1m
    labels: {severity: page}
    annotations:
      summary: "{{ $labels.instance }} refuses clients: it is out of {{ $labels.resource }}"
      action: "Raise the limit of open files or the memory, or add nodes. docs/deploy/sizing.md"
  - alert: InnkeeperAppOutOfMemory
    expr: max by (cluster, namespace, job, app) (innkeeper_health_problem{kind="app_out_of_memory"})
    for: 1m
    labels: {severity: ticket}
    annotations:
      summary: "App {{ $labels.app }} has used up its share of memory, so its publishes are rejected"
      action: "innkeeper usage shows the memory of each app. Shorten its retention, or add memory or nodes. docs/deploy/sizing.md"
  - alert: InnkeeperWebhookBehind
    expr: max by (cluster, namespace, job, app, rule) (innkeeper_rule_lag_seconds) > 300 unless on (cluster, namespace, job, app) (innkeeper_app_info{account!="default"} unless on (cluster, namespace, job, account) innkeeper_own_account)
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "The target of rule {{ $labels.rule }} (app {{ $labels.app }}) is {{ $value | humanizeDuration }} behind"
      action: "innkeeper cluster rules shows its last error. Events are retained up to the limits in state_events"
  - alert: InnkeeperWebhookFailing
    expr: max by (cluster, namespace, job, app, rule) (innkeeper_health_problem{kind="rule_failing"})
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "Rule {{ $labels.rule }} (app {{ $labels.app }}) is failing"
      action: "innkeeper status shows its last error. State events are retained, and messages are retried for channels.retention"
  - alert: InnkeeperWebhookPaused
    expr: max by (cluster, namespace, job, app, rule) (innkeeper_health_problem{kind="rule_paused"})
    labels: {severity: ticket}
    annotations:
      summary: "Rule {{ $labels.rule }} (app {{ $labels.app }}) is paused: its target answered 410 Gone"
      action: "Correct the URL, or remove the rule"
  - alert: InnkeeperWebhookMissedEvents
    expr: max by (cluster, namespace, job, app, rule) (increase(innkeeper_rule_gaps_total[15m])) > 0 unless on (cluster, namespace, job, app) (count_over_time(innkeeper_app_info{account!="default"}[15m]) unless on (cluster, namespace, job, account) innkeeper_own_account)
    labels: {severity: ticket}
    annotations:
      summary: "The target of rule {{ $labels.rule }} (app {{ $labels.app }}) missed events because it was down for longer than the retention"
      action: "If the backend mirrors channel state, resynchronize it from GET /occupied. docs/backend/pulling.md"
  - alert: InnkeeperLimitExceeded
    expr: |
      max by (cluster, namespace, job, scope, id, limit) (innkeeper_limit_level{scope="account", id="default"}) == 2
      or max by (cluster, namespace, job, scope, id, limit) (innkeeper_limit_level{scope="account"}) == 2
        and on (cluster, namespace, job, id) label_replace(innkeeper_own_account, "id", "$1", "account", "(.*)")
      or max by (cluster, namespace, job, scope, id, limit) (innkeeper_limit_level{scope="app"}) == 2
        unless on (cluster, namespace, job, id) label_replace((innkeeper_app_info{account!="default"} unless on (cluster, namespace, job, account) innkeeper_own_account), "id", "$1", "app", "(.*)")
    for: 5m
    labels: {severity: info}
    annotations:
      summary: "{{ $labels.scope }} {{ $labels.id }} has exceeded its limit {{ $labels.limit }}"
      action: "Review the usage and raise the limit if appropriate: innkeeper limits get {{ $labels.scope }}/{{ $labels.id }}"
  - alert: InnkeeperCustomerBackendsFailing
    expr: count by (cluster, namespace, job, kind) (group by (cluster, namespace, job, kind, account) (innkeeper_customer_problem{severity!="info"}))
    for: 10m
    labels: {severity: info}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: {{ $value }} customers have the problem {{ $labels.kind }} with their own backends"
      action: "Run innkeeper status --customers, and notify the customers. The cluster is not affected"
  # Independent backends rarely fail together.
  - alert: InnkeeperManyCustomerBackendsFailing
    expr: |
      count by (cluster, namespace, job) (group by (cluster, namespace, job, account) (innkeeper_customer_problem{kind="rule_failing"})) >= 20
      and count by (cluster, namespace, job) (group by (cluster, namespace, job, account) (innkeeper_customer_problem{kind="rule_failing"}))
        > count by (cluster, namespace, job) (group by (cluster, namespace, job, account) ((innkeeper_app_info{account!="default"} unless on (cluster, namespace, job, account) innkeeper_own_account) and on (cluster, namespace, job, app) innkeeper_rule_attempts_total > 0)) / 2
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: the rules of {{ $value }} customers are failing, which is more than half of the active customers with deliveries"
      action: "Check the DNS, the proxy and the firewall for outgoing connections. docs/deploy/outbound.md"
  - alert: InnkeeperCustomerLimitsExceeded
    expr: count by (cluster, namespace, job) (group by (cluster, namespace, job, account) (innkeeper_customer_problem{kind="limit_exceeded"}))
    for: 5m
    labels: {severity: info}
    annotations:
      summary: "{{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}: {{ $value }} customers have exceeded a limit"
      action: "Run innkeeper limits list --level exceeded"
  - alert: InnkeeperCertificateExpires
    # A certificate that lives for less is renewed later: its last quarter counts.
    expr: |
      innkeeper_certificate_expires_timestamp_seconds - time() < 14 * 86400
      unless innkeeper_certificate_expires_timestamp_seconds - time()
        > (innkeeper_certificate_expires_timestamp_seconds - innkeeper_certificate_valid_from_timestamp_seconds) / 4
    for: 1h
    labels: {severity: ticket}
    annotations:
      summary: "The certificate of {{ $labels.instance }} for {{ $labels.listener }} is missing, has expired, or expires soon"
      action: "Renew it. docs/deploy/tls.md"
  - alert: InnkeeperClockOffset
    expr: abs(innkeeper_clock_offset_seconds) > 1
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} away from cluster time"
      action: "Repair time synchronization (NTP) on that machine. The node uses cluster time meanwhile"
  - alert: InnkeeperClocksDisagree
    expr: innkeeper_clock_synchronized == 0 and innkeeper_lease_held == 1
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} finds no majority of agreeing clocks, so expiry and usage statistics are delayed"
      action: "Repair time synchronization (NTP) on all machines, and start the nodes that are down"
  - alert: InnkeeperConfigFileStale
    expr: innkeeper_config_file_stale == 1
    for: 1h
    labels: {severity: ticket}
    annotations:
      summary: "The apps in the configuration file of {{ $labels.instance }} are stale and ignored"
      action: "Update the file and send SIGHUP. If the file is correct, run innkeeper config apply FILE"
  - alert: InnkeeperDiskOutOfService
    expr: innkeeper_disk_out_of_service == 1
    for: 1m
    labels: {severity: page}
    annotations:
      summary: "{{ $labels.instance }} has handed over its work because its disk is slow, hung or full"
      action: "Run innkeeper health on that node to see the cause. The node rejoins when the disk recovers"
  - alert: InnkeeperNodeImpaired
    expr: innkeeper_node_impaired == 1
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} has handed over its partitions, for example because it stalls repeatedly"
      action: "Run innkeeper cluster status to see the cause. Check the node's CPU quota, memory and swap"
  - alert: InnkeeperDiskUnstable
    expr: increase(innkeeper_disk_handovers_total[1h]) > 2
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} has repeatedly handed over its work because of its disk"
      action: "Check the disk and its I/O limits, or replace it"
  - alert: InnkeeperDiskSlow
    expr: rate(innkeeper_disk_write_seconds_total[5m]) / rate(innkeeper_disk_writes_total[5m]) > 0.1
    for: 10m
    labels: {severity: ticket}
    annotations:
      summary: "Disk writes on {{ $labels.instance }} take {{ $value | humanizeDuration }} on average"
      action: "Check the disk and its I/O limits. Attaches and persistent publishes wait for these writes"
  - alert: InnkeeperDiskFillingUp
    expr: |
      innkeeper_disk_free_bytes / innkeeper_disk_size_bytes < 0.15
      and (innkeeper_disk_free_bytes < 20e9 or predict_linear(innkeeper_disk_free_bytes[6h], 2 * 86400) < 0)
    for: 15m
    labels: {severity: ticket}
    annotations:
      summary: "The disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free"
      action: "Enlarge the disk, shorten persist, or delete messages"
  - alert: InnkeeperMessagesRefused
    expr: innkeeper_stored_refusing == 1
    for: 1m
    labels: {severity: page}
    annotations:
      summary: "{{ $labels.instance }} refuses persistent messages because its disk is almost full or too slow"
      action: "Enlarge the disk, shorten persist, or delete messages"
  - alert: InnkeeperMessagesUnrepairable
    expr: innkeeper_stored_partitions_unrepairable > 0
    for: 1m
    labels: {severity: page}
    annotations:
      summary: "{{ $labels.instance }} has {{ $value }} damaged partitions with no intact copy on a reachable node"
      action: "Start the nodes that are down. If no copy exists, run innkeeper messages accept-loss"
  - alert: InnkeeperMessagesCorrupted
    expr: |
      increase(innkeeper_stored_corruptions_total[1h]) > 0
      or (innkeeper_stored_corruptions_total > 0 unless innkeeper_stored_corruptions_total offset 1h)
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} found corrupted data in its message store"
      action: "The node repairs the data from a replica. Check the disk, and replace it if this recurs"
  - alert: InnkeeperRepairStuck
    expr: innkeeper_stored_partitions_damaged > 0 or innkeeper_stored_partitions_lacking > 0
    for: 1h
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} has been fetching stored messages of {{ $value }} partitions for an hour"
      action: "Start the nodes that are down, and check the free space. The log of the node names the cause"
  - alert: InnkeeperScrubOverdue
    expr: innkeeper_stored_scrub_age_seconds > 3 * 86400
    for: 15m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} has not verified its stored messages for {{ $value | humanizeDuration }}"
      action: "Check the log of the node for scrub errors, and the read throughput of the disk"
  - alert: InnkeeperDeletionStuck
    expr: innkeeper_stored_deletions_pending > 0
    for: 10m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $labels.instance }} has not erased deleted messages from its disk for ten minutes"
      action: "Check the log of the node and the free space: erasing rewrites files"
  - alert: InnkeeperChannelsWaiting
    expr: max by (cluster, namespace, job, app, group) (innkeeper_worker_group_waiting_channels unless on (cluster, namespace, job, app) (innkeeper_app_info{account!="default"} unless on (cluster, namespace, job, account) innkeeper_own_account)) > 0
    for: 5m
    labels: {severity: ticket}
    annotations:
      summary: "{{ $value }} occupied channels of worker group {{ $labels.group }} in app {{ $labels.app }} have no worker"
      action: "Run innkeeper workers with the group's ID and --app. Add workers if the group is at its capacity, or fix the failing jobs"
