{{- if .Values.podDisruptionBudget.enabled }}
{{- range include "vectron.components" . | splitList " " }}
{{- $context := dict "root" $ "component" . }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "vectron.name" $context }}
  labels: {{- include "vectron.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "vectron.selector" $context | nindent 6 }}
{{- end }}
{{- end }}
