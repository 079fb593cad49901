{{/*
Generates each Secret for which `existingSecret` is not set. A Secret that is already in the cluster
keeps its data, so that upgrades preserve both generated and rotated credentials.
*/}}
{{- $fullname := include "vectron.fullname" . }}
{{- $service := printf "%s.%s.svc" $fullname .Release.Namespace }}
{{- $clientNames := list $service $fullname (printf "%s.%s" $fullname .Release.Namespace) (print $service ".cluster.local") "localhost" }}
{{- $names := dict "tls" (concat $clientNames .Values.security.tls.extraNames) "nodeTls" (list "node.vectron.internal") }}
{{- range $kind := list "apiKey" "tls" "nodeTls" }}
{{- $name := include "vectron.secret" (dict "root" $ "kind" $kind) }}
{{- if and $name (not (index $.Values.security $kind).existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "vectron.labels" $ | nindent 4 }}
data:
  {{- $existing := (lookup "v1" "Secret" $.Release.Namespace $name).data }}
  {{- if $existing }}
  {{- toYaml $existing | nindent 2 }}
  {{- else if eq $kind "apiKey" }}
  api-key: {{ randAlphaNum 43 | b64enc }}
  read-only-api-key: {{ randAlphaNum 43 | b64enc }}
  {{- else }}
  {{- /* The CA's key is discarded, so a rotation replaces the CA as well. */}}
  {{- $ca := genCA (printf "Vectron CA %s" (randAlphaNum 8)) 3650 }}
  {{- $pair := genSignedCert $fullname (list "127.0.0.1") (index $names $kind) 3650 $ca }}
  ca.crt: {{ $ca.Cert | b64enc }}
  tls.crt: {{ $pair.Cert | b64enc }}
  tls.key: {{ $pair.Key | b64enc }}
  {{- end }}
{{- end }}
{{- end }}
