{{/* The files in /etc/minidynamo-zookeeper. */}}
{{- define "minidynamo.zookeeperFiles" -}}
start: |
  set -eu
  # The volume's own folder belongs to root, and may have lost+found.
  mkdir -p /data/zookeeper
  echo $((${POD_NAME##*-} + 1)) >/data/zookeeper/myid
  exec java -XX:MaxRAMPercentage=50 -XX:+ExitOnOutOfMemoryError \
    -Djava.security.properties=/etc/minidynamo-zookeeper/java.security \
    org.apache.zookeeper.server.quorum.QuorumPeerMain /etc/minidynamo-zookeeper/zoo.cfg
ready: |
  # A server names its mode only while it is in sync with a majority.
  echo srvr | timeout 4 openssl s_client -quiet -cert /etc/minidynamo/zookeeper.pem 127.0.0.1:2281 2>&1 | grep ^Mode
java.security: |
  # A pod's name resolves late, and to a new address after each restart.
  networkaddress.cache.ttl=1
  networkaddress.cache.negative.ttl=1
zoo.cfg: |
  dataDir=/data/zookeeper
  tickTime=1000
  initLimit=10
  syncLimit=5
  autopurge.purgeInterval=1
  admin.enableServer=false
  {{- range until (int .Values.zookeeper.replicas) }}
  server.{{ add1 . }}={{ include "minidynamo.name" $ }}-zookeeper-{{ . }}.{{ include "minidynamo.domain" (list $ "zookeeper") }}:2888:3888
  {{- end }}

  # At the start, the pod's own name may have no address, or its old one. 0 retries without a limit.
  quorumListenOnAllIPs=true
  electionPortBindRetry=0
  # By default, a server that has found no others pauses for up to a minute.
  fastleader.maxNotificationInterval=2000
  tcpKeepAlive=true

  # There is no clientPort, because it would admit anyone.
  secureClientPort=2281
  serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
  ssl.keyStore.location=/etc/minidynamo/zookeeper.pem
  ssl.trustStore.location=/etc/minidynamo/ca.pem
  ssl.clientAuth=need
  sslQuorum=true
  ssl.quorum.keyStore.location=/etc/minidynamo/zookeeper.pem
  ssl.quorum.trustStore.location=/etc/minidynamo/ca.pem
  # All members share one certificate, so its names prove nothing more. This check would need reverse DNS.
  ssl.quorum.hostnameVerification=false
{{- end }}
