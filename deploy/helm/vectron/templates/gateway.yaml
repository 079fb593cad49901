{{- if eq .Values.topology "separate" }}
{{- $context := dict "root" . "component" "gateway" }}
{{- $autoscaling := .Values.gateway.autoscaling }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "vectron.name" $context }}
  labels: {{- include "vectron.labels" . | nindent 4 }}
spec:
  {{- if not $autoscaling.enabled }}
  replicas: {{ .Values.gateway.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {{- include "vectron.selector" $context | nindent 6 }}
  template: {{- include "vectron.pod" $context | nindent 4 }}
{{- if $autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "vectron.name" $context }}
  labels: {{- include "vectron.labels" . | nindent 4 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: {{ include "vectron.name" $context }}
  minReplicas: {{ .Values.gateway.replicas }}
  maxReplicas: {{ $autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: {{ $autoscaling.targetCPUUtilization }}
{{- end }}
{{- end }}
