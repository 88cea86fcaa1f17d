# A Service called just minidynamo would set MINIDYNAMO_PORT in all pods of the namespace.
apiVersion: v1
kind: Service
metadata:
  {{- include "minidynamo.metadata" (list . "api") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "minidynamo.selector" (list . "server") | nindent 4 }}
  ports:
    - {name: dynamodb, port: 8000}
    - {name: router, port: 7400}
