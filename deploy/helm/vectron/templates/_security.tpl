{{/* The name of the Secret for .kind (apiKey, tls or nodeTls). Empty if it is not in use. */}}
{{- define "vectron.secret" -}}
{{- $security := .root.Values.security -}}
{{- if and $security.enabled (or (ne .kind "tls") (not $security.tls.terminatedByProxy)) -}}
{{ (index $security .kind).existingSecret | default (printf "%s-%s" (include "vectron.fullname" .root) (kebabcase .kind)) }}
{{- end -}}
{{- end }}

{{/* The name of the TLS Secret for the client ports. Empty if they use plaintext. */}}
{{- define "vectron.tlsSecret" -}}
{{ include "vectron.secret" (dict "root" . "kind" "tls") }}
{{- end }}

{{- define "vectron.tlsServerName" -}}
{{ .Values.security.tls.serverName | default (printf "%s.%s.svc" (include "vectron.fullname" .) .Release.Namespace) }}
{{- end }}

{{/* The environment variables, mounts and volumes that a container needs for `vectron admin`. */}}
{{- define "vectron.clientEnv" -}}
{{- with include "vectron.secret" (dict "root" . "kind" "apiKey") }}
- {name: VECTRON_API_KEY, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: api-key}}}
{{- end }}
{{- if include "vectron.tlsSecret" . }}
- {name: VECTRON_CA_CERT, value: /etc/vectron/tls/ca.crt}
- {name: VECTRON_TLS_SERVER_NAME, value: {{ include "vectron.tlsServerName" . | quote }}}
{{- end }}
{{- end }}

{{- define "vectron.clientMounts" -}}
{{- if include "vectron.tlsSecret" . }}
- {name: tls, mountPath: /etc/vectron/tls, readOnly: true}
{{- end }}
{{- end }}

{{- define "vectron.clientVolumes" -}}
{{- with include "vectron.tlsSecret" . }}
- {name: tls, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
{{- end }}
{{- end }}
