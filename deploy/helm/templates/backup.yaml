{{- if .Values.backups.schedule -}}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "minidynamo.metadata" (list . "backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backups.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: {{- include "minidynamo.selector" (list . "backup") | nindent 12 }}
        spec:
          {{- include "minidynamo.pod" (list . "server") | nindent 10 }}
          restartPolicy: Never
          containers:
            # It only asks and waits. The servers copy the data.
            - name: backup
              {{- include "minidynamo.container" (list . .Values.image) | nindent 14 }}
              {{- include "minidynamo.resources" (dict "cpu" "10m" "memory" "128Mi") | nindent 14 }}
              command: [minidynamo]
              args:
                - backup
                - create
                - --all
                - --router=https://{{ include "minidynamo.name" . }}-api.{{ .Release.Namespace }}.svc:7400
                - --certs=/etc/minidynamo
              volumeMounts:
                - {name: certs, mountPath: /etc/minidynamo, readOnly: true}
          volumes:
            - name: certs
              secret:
                secretName: {{ include "minidynamo.certsSecret" . | quote }}
                defaultMode: 288 # 0440
                items:
                  - {key: ca.pem, path: ca.pem}
                  - {key: keys.toml, path: keys.toml}
{{- end }}
