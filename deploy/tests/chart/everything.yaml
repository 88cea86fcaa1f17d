# Turns on every optional part. Names that YAML could take for numbers or booleans must stay text.
image: {repository: "registry.example:5000/db/minidynamo", tag: "1.10"}
imagePullSecrets: [{name: "1"}]
certsSecret: "true"
access:
  files:
    1.json:
      Version: 2012-10-17
      Statement: {Effect: Allow, Action: "dynamodb:GetItem", Resource: "arn:aws:dynamodb:*:*:table/${aws:PrincipalTag/a.b}"}
    trust.json: |
      {"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "sts:AssumeRole",
        "Principal": {"AWS": "arn:aws:iam::000000000000:user/gateway"}}}
    jwks.json: {keys: []}
  roles:
    "7": {policies: [1.json], tags: {a.b: "ü \"1\" \\ <&> #"}, read_units: 10000000, trust: trust.json}
    plain: {revoke_on_trust_change: false, rights: write, tables: ["shop-*"], trust: trust.json,
      tenant_tag: shop, tenant_read_units: 2000000, tenant_write_units: 5}
  issuers:
    - {url: "https://login.example", keys: jwks.json, use_azp: true, audiences: ["1"]}
    - {url: "https://kubernetes.default.svc", audiences: [minidynamo]}
ipv6: true
podSecurityContext: {runAsUser: 1000680000}
server:
  servingProbe: true
  cpu: 0.5
  storage: {className: "null"}
  settings: {workers: 2, split-size: 0, fresh-index-reads: true, export-buckets: "out=file:///exports"}
  env: {AWS_DISABLE_BULK_DELETE: true, "NO": "010"}
  volumes: [{name: exports, persistentVolumeClaim: {claimName: exports}}]
  volumeMounts: [{name: exports, mountPath: /exports}]
  podAnnotations: {example.com/port: "7480"}
  podLabels: {team: "7", app.kubernetes.io/component: ignored}
  nodeSelector: {kubernetes.io/os: linux}
  tolerations: [{key: database, operator: Exists}]
  priorityClassName: system-cluster-critical
service: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
serviceAccount: {annotations: {example.com/role: backups}}
backups: {claim: "123", secret: "no", keysSecret: "456", schedule: "*/30 3 * * SUN"}
zookeeper: {replicas: 5, podAnnotations: {note: "1"}}
serviceMonitor: {enabled: true, cluster: "1", labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
