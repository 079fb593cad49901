{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "vectron.fullname" . }}
  labels: {{- include "vectron.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "vectron.releaseSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6334}, {port: 6335}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name | quote }}
            matchExpressions:
              - {key: app.kubernetes.io/name, operator: In, values: [vectron, vectron-admin]}
    - ports: [{port: 6333}, {port: 6334}]
      {{- with .Values.networkPolicy.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
