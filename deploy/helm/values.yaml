# docs/operating/kubernetes.md has the recipes, and values.schema.json the limits.

# The image that you have built from deploy/Dockerfile.
image:
  repository: minidynamo
  # Default: the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
# For both images, like [{name: my-registry}].
imagePullSecrets: []

# The Secret with the folder `cluster` of `minidynamo certs create`. Default: NAME-certs.
certsSecret: ""

# Policies, roles and issuers, as in docs/guides/policies.md. Roles and issuers count only if the Secret's keys.toml has
# `include = "roles.toml"` and a `token_secret`.
access:
  # Policies, trust policies and public keys of issuers, like `shop.json: {Version: "2012-10-17", Statement: […]}`.
  # Each is YAML, or a text of JSON. Keys in keys.toml can name these files too.
  files: {}
  # By name, like `shop: {policies: [shop.json], revoke_on_trust_change: false, trust: shop-trust.json}`.
  # A role also takes rights, tables, tags, read_units, write_units, tenant_tag, tenant_read_units and tenant_write_units.
  roles: {}
  # Like `{url: "https://kubernetes.default.svc.cluster.local", audiences: [minidynamo]}`. It also takes use_azp.
  # `keys` may name a file or an address. Servers get a token of Kubernetes only if they need it to fetch its keys.
  issuers: []

# zones:       like three-zones if Helm sees that the installation is new. Otherwise the pods only prefer different zones,
#              so that each can return to its volume. `helm template` sees nothing.
# three-zones: like nodes, and the first three servers wait for three zones. Further ones prefer the zone with the fewest.
#              Nodes need the label topology.kubernetes.io/zone.
# nodes:       no two servers share a node.
# none:        for a trial on one node.
# ZooKeeper's pods follow the same rule: with three-zones, no zone gets their majority.
spread: zones

# A pod that Kubernetes deletes keeps running while the cluster needs it for a majority, but at most this long.
# It counts for servers and ZooKeeper, and 0 turns it off. Keep it below half of your node pool's terminationGracePeriod,
# which is 24 hours in EKS Auto Mode. Karpenter ignores the disruption budgets once the wait would pass that deadline.
stopWaitMinutes: 600
# Restarts no pod. Only those that you delete get the new values.
manualUpdates: false

clusterDomain: cluster.local
# Set it if the first address of your pods is one of IPv6.
ipv6: false

# Set all three to null if your platform assigns them.
podSecurityContext:
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000

server:
  # Drain the last server before you lower this.
  replicas: 3
  # The zone of all these servers, instead of their nodes' zones. For a cluster over three regions, install the chart in
  # each, with the region's name here. It needs zookeeper.external.
  zone: ""
  # A request. There is no limit, because a throttled leader misses its heartbeats.
  cpu: 1
  # The request and the limit, in Mi or Gi. The server sizes its caches by it.
  memory: 2Gi
  storage:
    # In Gi or Ti.
    size: 20Gi
    # Default: the cluster's default class.
    className: ""
  # Takes a server out of the Service while /health/serving fails, as when it is cut off.
  # A lost majority then empties the Service, which also ends eventually consistent reads.
  # And the kubelet does not restart a server that hangs before it has caught up.
  servingProbe: false
  # Flags of `minidynamo server`, like `slow-requests: 100ms`. The chart sets addresses and folders itself.
  settings:
    audit-log: /dev/stdout
  # Variables, like `AWS_REGION: eu-west-1`. `MINIDYNAMO_COMPATIBLE_WITH` keeps the way back from an upgrade.
  env: {}
  # Further volumes, in the form that a pod has them.
  volumes: []
  volumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# The Service for clients.
service:
  type: ClusterIP
  annotations: {}

# The servers' account gets no rights in Kubernetes from the chart. An annotation can give it a role for S3.
serviceAccount:
  annotations: {}

backups:
  # Either s3://BUCKET/PREFIX, or the name of a PersistentVolumeClaim with ReadWriteMany.
  # Every table then has 7 days of point-in-time recovery. `backup-recovery-days` in server.settings changes that: 0 is off.
  store: ""
  claim: ""
  # A Secret with variables for S3, such as AWS_ACCESS_KEY_ID.
  secret: ""
  # A Secret with the file `backup.keys` of `minidynamo backup key create`. It turns the encryption of backups on.
  # To restore older backups then, set `backup-accept-plain-until` in server.settings.
  keysSecret: ""
  # When to back up all tables, in UTC, like "0 3 * * 0". Backups stay until you delete them.
  schedule: ""

zookeeper:
  # Your own ensemble, like zk1:2281,zk2:2281,zk3:2281/minidynamo. The chart then ignores the rest of this section.
  external: ""
  # 3, 5 or 7. You can't change it later.
  replicas: 3
  # Any image works that has ZooKeeper's jars, java, sh, grep, date, mkdir, rm, sleep, timeout and openssl.
  image:
    repository: docker.io/library/zookeeper
    tag: "3.8.6"
    pullPolicy: IfNotPresent
  # The jars and the settings for their log. Relative paths begin at the image's working directory.
  classPath: /conf:lib/*
  cpu: 250m
  # Java's heap gets half of it.
  memory: 1Gi
  storage:
    # Transactions over several shards fill ZooKeeper's log, which is purged each hour. It needs
    #   1 GB + (3,600 × transactions a second + 1,000,000) × (600 + items × (20 + 3 × bytes of a key)) bytes.
    # With keys of 80 bytes, 10Gi is enough for 1,500 transactions of 3 items a second, or 500 of 10 items.
    # To change it later, see docs/operating/kubernetes-scaling.md#larger-volumes.
    size: 10Gi
    className: ""
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""

# Needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  # The label `cluster` of the metrics. The alerts tell clusters apart by it and by `namespace`, so set it if two share a
  # namespace. Give all regions of a cluster the same one: with server.zone, it replaces the label `namespace`.
  cluster: ""
  interval: 30s
  labels: {}

# The alerts of docs/reference/alerts.md. It needs the Prometheus Operator, and serviceMonitor.
# They cover all clusters that a Prometheus scrapes, so enable them in only one release.
prometheusRule:
  enabled: false
  labels: {}
