{{- /*
Before an upgrade changes anything, the new image checks the new settings. The pod is a copy of a server's, so it has
the same arguments, variables and files. It gets empty folders for the data and the backups, and can only read the rest.

`helm template` renders none of this. Argo CD would run the hook also at its first sync, before the ServiceAccount
exists, and `kubectl apply` can't change a Job.
*/ -}}
{{- if .Release.IsUpgrade }}
{{- $name := include "minidynamo.name" . }}
{{- $check := list . "check" }}
{{- /* fromYaml reads the first object of a file. */}}
{{- $server := (include (print .Template.BasePath "/server.yaml") . | fromYaml).spec.template }}
{{- $container := omit (first $server.spec.containers) "ports" "startupProbe" "livenessProbe" "readinessProbe" "lifecycle" }}
{{- $_ := set $container "name" "check" }}
{{- $_ = set $container "args" (append $container.args "--check-config") }}
{{- $_ = set $container "resources" (include "minidynamo.resources" (dict "cpu" "10m" "memory" .Values.server.memory) | fromYaml).resources }}
{{- $_ = set $container.resources.requests "memory" "128Mi" }}
{{- range $container.volumeMounts }}
{{- if not (has .name (list "data" "backups")) }}
{{- $_ = set . "readOnly" true }}
{{- end }}
{{- end }}

{{- $volumes := list (dict "name" "data" "emptyDir" dict) }}
{{- range $server.spec.volumes }}
{{- if and (eq .name "backups") $.Values.backups.claim }}
{{- $volumes = append $volumes (dict "name" .name "emptyDir" dict) }}
{{- else }}
{{- if and (eq .name "certs") .projected }}
{{- $_ = set (last .projected.sources).configMap "name" (print $name "-check") }}
{{- end }}
{{- $volumes = append $volumes . }}
{{- end }}
{{- end }}

{{- /*
Running servers stop whenever Kubernetes says so if they lack MINIDYNAMO_STOP_WAIT, as after `stopWaitMinutes: 0`.
So an upgrade of such servers also asks the cluster. If no server is ready, there is nothing to protect.
*/}}
{{- $questions := list }}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-server") }}
{{- if and (int (include "minidynamo.stopWait" .)) (dig "status" "readyReplicas" 0 $installed) }}
{{- $variables := dict }}
{{- range (first $installed.spec.template.spec.containers).env }}
{{- $_ = set $variables .name .value }}
{{- end }}
{{- if not (hasKey $variables "MINIDYNAMO_STOP_WAIT") }}
{{- range until (int $installed.spec.replicas) }}
{{- $host := printf "%s-server-%d.%s" $name . (include "minidynamo.domain" (list $ "server")) }}
{{- $question := include "minidynamo.command" (list $ (printf "server-%d" .) (list "ok-to-stop" $host "--wait=30s")) }}
{{- $questions = append $questions (fromYaml $question) }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "minidynamo.metadata" $check | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # Helm prints the log of the last container, but not those of init containers.
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Ten minutes to get a node and the image, and one for each question.
  activeDeadlineSeconds: {{ add 600 (mul 60 (len $questions)) }}
  template:
    metadata:
      # With a server's component, the pod would join the Services and the disruption budget.
      labels: {{ merge (include "minidynamo.selector" $check | fromYaml) $server.metadata.labels | toJson }}
      {{- with .Values.server.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "minidynamo.pod" (list . "server") | nindent 6 }}
      serviceAccountName: {{ $server.spec.serviceAccountName }}
      restartPolicy: Never
      {{- with $questions }}
      # The image has no shell, and these run in turn.
      initContainers: {{ toJson . }}
      {{- end }}
      containers: [{{ toJson $container }}]
      volumes: {{ toJson $volumes }}
{{- if include "minidynamo.hasAccess" . }}
---
# The Job's copy of the new policies and roles. The servers' ConfigMap changes only after the check.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "minidynamo.metadata" $check | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-1"
data: {{ (include (print .Template.BasePath "/access.yaml") . | fromYaml).data | toJson }}
{{- end }}
{{- end }}
