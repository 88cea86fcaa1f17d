{{/*
The start of every object's name. A StatefulSet's name has at most 52 characters, which leaves 42 before "-zookeeper".
A Service's name begins with a letter, and has no dots. A hash keeps releases apart whose names don't fit.
*/}}
{{- define "minidynamo.name" -}}
{{- $name := contains "minidynamo" .Release.Name | ternary .Release.Name (print .Release.Name "-minidynamo") -}}
{{- if regexMatch "^[a-z][a-z0-9-]{0,41}$" $name -}}
{{ $name }}
{{- else -}}
db-{{ $name | replace "." "-" | trunc 30 }}-{{ sha256sum .Release.Name | trunc 8 }}
{{- end -}}
{{- end }}

{{- define "minidynamo.certsSecret" -}}
{{ .Values.certsSecret | default (print (include "minidynamo.name" .) "-certs") }}
{{- end }}

{{/* Not empty if the values have policies, roles or issuers. */}}
{{- define "minidynamo.hasAccess" -}}
{{- with .Values.access }}{{ if or .files .roles .issuers }}true{{ end }}{{ end -}}
{{- end }}

{{/* Not empty if servers fetch an issuer's keys from their own API server, which demands their token. */}}
{{- define "minidynamo.needsToken" -}}
{{- range (.Values.access | default dict).issuers }}
{{- if get . "keys" | default .url | regexMatch "^https://kubernetes\\.default\\.svc(\\.cluster\\.local)?([:/]|$)" }}true{{ end }}
{{- end }}
{{- end }}

{{/* The templates below take (list $ COMPONENT). */}}

{{/* The domain in which the component's pods have their names. */}}
{{- define "minidynamo.domain" -}}
{{- $root := first . -}}
{{ include "minidynamo.name" $root }}-{{ last . }}.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* Pods get no version as a label, so that a new chart alone restarts nothing. */}}
{{- define "minidynamo.selector" -}}
app.kubernetes.io/name: minidynamo
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "minidynamo.metadata" -}}
{{- $root := first . -}}
name: {{ include "minidynamo.name" $root }}-{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "minidynamo.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ $root.Chart.AppVersion | replace "+" "_" | quote }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end }}
