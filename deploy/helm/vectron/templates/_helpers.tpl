{{/* Per-component templates take (dict "root" $ "component" NAME). */}}

{{- define "vectron.fullname" -}}
{{- $name := contains "vectron" .Release.Name | ternary .Release.Name (print .Release.Name "-vectron") -}}
{{- regexReplaceAll "^([0-9])" $name "v${1}" | replace "." "-" | trunc 40 | trimSuffix "-" -}}
{{- end }}

{{- define "vectron.name" -}}
{{ include "vectron.fullname" .root }}{{ if ne .component "combined" }}-{{ .component }}{{ end }}
{{- end }}

{{/*
Space-separated component names. The first component bootstraps the cluster, and the last one serves
clients. "placement" runs the placement driver, which stores the cluster metadata.
*/}}
{{- define "vectron.components" -}}
{{ eq .Values.topology "combined" | ternary "combined" "placement worker gateway" }}
{{- end }}

{{- define "vectron.releaseSelector" -}}
app.kubernetes.io/name: vectron
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "vectron.selector" -}}
{{ include "vectron.releaseSelector" .root }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "vectron.labels" -}}
{{ include "vectron.releaseSelector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Lists at most three initial members, so that scaling beyond three does not restart pods. */}}
{{- define "vectron.peers" -}}
{{- $component := include "vectron.components" . | splitList " " | first -}}
{{- $name := include "vectron.name" (dict "root" . "component" $component) -}}
{{- range $ordinal := until (min 3 (index .Values $component).replicas | int) -}}
{{ if $ordinal }},{{ end }}{{ $name }}-{{ $ordinal }}.{{ include "vectron.fullname" $ }}-peers:6335
{{- end -}}
{{- end }}

{{- define "vectron.serviceAccount" -}}
{{- $account := .Values.serviceAccount -}}
{{ $account.name | default (ternary (include "vectron.fullname" .) "default" $account.create) }}
{{- end }}

{{/* The fields that server pods and hook pods share. */}}
{{- define "vectron.podBase" -}}
automountServiceAccountToken: false
securityContext: {{- toYaml .root.Values.podSecurityContext | nindent 2 }}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with pick (index .root.Values .component) "nodeSelector" "tolerations" "priorityClassName" }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "vectron.containerBase" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}
