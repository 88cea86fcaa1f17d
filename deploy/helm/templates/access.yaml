{{- /* A text or a list of texts in JSON is also TOML. Each entry must end with `trust` or `audiences`. */ -}}
{{- if include "minidynamo.hasAccess" . -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "minidynamo.metadata" (list . "access") | nindent 2 }}
data:
  {{- range $file, $content := .Values.access.files }}
  {{ quote $file }}: {{ kindIs "string" $content | ternary $content (toJson $content) | toJson }}
  {{- end }}
  roles.toml: |
    # Helm writes this file from the values in `access`.
    {{- range $name, $role := .Values.access.roles }}

    [[role]]
    name = {{ toJson $name }}
    {{- range $field, $value := pick $role "rights" "tables" "policies" "revoke_on_trust_change" "tenant_tag" }}
    {{ $field }} = {{ toJson $value }}
    {{- end }}
    {{- range $field, $units := pick $role "read_units" "write_units" "tenant_read_units" "tenant_write_units" }}
    {{ $field }} = {{ int64 $units }}
    {{- end }}
    {{- range $tag, $value := $role.tags }}
    tags.{{ toJson $tag }} = {{ toJson $value }}
    {{- end }}
    trust = {{ toJson $role.trust }}
    {{- end }}
    {{- range .Values.access.issuers }}

    [[issuer]]
    url = {{ toJson .url }}
    {{- with get . "keys" }}
    keys = {{ toJson . }}
    {{- end }}
    {{- if .use_azp }}
    use_azp = true
    {{- end }}
    audiences = {{ toJson .audiences }}
    {{- end }}
{{- end }}
