{{- $labels := merge (include "vectron.labels" . | fromYaml) .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "vectron.fullname" . }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "vectron.selector" (dict "root" . "component" "peers") | nindent 6 }}
  endpoints:
    - port: http
      interval: {{ .Values.monitoring.serviceMonitor.interval }}
      {{- with include "vectron.secret" (dict "root" . "kind" "apiKey") }}
      authorization:
        credentials: {name: {{ quote . }}, key: read-only-api-key}
      {{- end }}
      {{- with include "vectron.tlsSecret" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "vectron.tlsServerName" $ | quote }}
        ca:
          secret: {name: {{ quote . }}, key: ca.crt}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.prometheusRule.enabled }}
{{- $scope := printf "namespace=%q,job=\"%s-peers\"" .Release.Namespace (include "vectron.fullname" .) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "vectron.fullname" . }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "alerts.yaml" | replace "job=\"vectron\"" $scope | replace "26 * 3600" (printf "%d * 3600" (int .Values.backup.maxAgeHours)) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "vectron.fullname" . }}-dashboard
  labels: {{- merge (dict) $labels (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  vectron.json: {{ .Files.Get "dashboard.json" | quote }}
{{- end }}
