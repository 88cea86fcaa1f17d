{{/* A user's text as an argument or variable. The kubelet would expand $(NAME) in it, and turns $$ into $. */}}
{{- define "minidynamo.literal" -}}
{{ toString . | replace "$" "$$" | quote }}
{{- end }}

{{/* What all containers share. Takes (list $ IMAGE). */}}
{{- define "minidynamo.container" -}}
{{- $image := last . -}}
image: {{ print $image.repository ":" ($image.tag | default (first .).Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Takes the values of a component. */}}
{{- define "minidynamo.resources" -}}
resources:
  requests: {cpu: {{ .cpu | quote }}, memory: {{ .memory }}}
  limits: {memory: {{ .memory }}}
{{- end }}

{{/* The templates below take (list $ COMPONENT). */}}

{{/* What all pods share. */}}
{{- define "minidynamo.pod" -}}
{{- $values := (first .).Values -}}
automountServiceAccountToken: false
# The variables for a Service called minidynamo would look like settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
  fsGroupChangePolicy: OnRootMismatch
  {{- range $field, $id := $values.podSecurityContext }}
  {{ $field }}: {{ int64 $id }}
  {{- end }}
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $field, $value := pick (get $values (last .)) "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* These rules are strict, because a volume keeps a pod for good where it was first placed. */}}
{{- define "minidynamo.spread" -}}
{{- $spread := (first .).Values.spread -}}
{{- if ne $spread "none" -}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "minidynamo.selector" . | nindent 12 }}
{{- end }}
{{- if eq $spread "zones" }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels: {{- include "minidynamo.selector" . | nindent 8 }}
{{- end }}
{{- end }}

{{/* A StatefulSet's specification without its pod. One set spans all zones, so an update takes one pod at a time. */}}
{{- define "minidynamo.statefulSet" -}}
{{- $values := get (first .).Values (last .) -}}
replicas: {{ $values.replicas }}
serviceName: {{ include "minidynamo.name" (first .) }}-{{ last . }}
# No pod gets ready without a majority, so none may wait for another to start.
podManagementPolicy: Parallel
updateStrategy: {type: RollingUpdate}
persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
selector:
  matchLabels: {{- include "minidynamo.selector" . | nindent 4 }}
volumeClaimTemplates:
  - apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with $values.storage.className }}
      storageClassName: {{ quote . }}
      {{- end }}
      resources:
        requests: {storage: {{ $values.storage.size }}}
{{- end }}

{{- define "minidynamo.podLabels" -}}
{{ merge (include "minidynamo.selector" . | fromYaml) (get (first .).Values (last .)).podLabels | toJson }}
{{- end }}

{{/* The Service that gives pods their names, up to its ports. */}}
{{- define "minidynamo.headless" -}}
apiVersion: v1
kind: Service
metadata: {{- include "minidynamo.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # The pods must find each other to get ready.
  publishNotReadyAddresses: true
  selector: {{- include "minidynamo.selector" . | nindent 4 }}
{{- end }}

{{- define "minidynamo.budget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "minidynamo.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "minidynamo.selector" . | nindent 6 }}
{{- end }}
