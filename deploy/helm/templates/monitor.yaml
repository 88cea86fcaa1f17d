{{- if .Values.serviceMonitor.enabled }}
{{- $metadata := include "minidynamo.metadata" (list . "server") | fromYaml -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{ mergeOverwrite $metadata (dict "labels" .Values.serviceMonitor.labels) | toJson }}
spec:
  # The alerts in the manual expect job="minidynamo".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "minidynamo.selector" (list . "server") | nindent 6 }}
  endpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.serviceMonitor.cluster }}
      relabelings:
        - {action: replace, targetLabel: cluster, replacement: {{ quote . }}}
        {{- if $.Values.server.zone }}
        # The alerts would take regions in different namespaces for different clusters.
        - {action: labeldrop, regex: namespace}
        {{- end }}
      {{- end }}
{{- end }}
