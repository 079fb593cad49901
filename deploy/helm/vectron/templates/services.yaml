{{- $components := include "vectron.components" . | splitList " " -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "vectron.fullname" . }}
  labels: {{- include "vectron.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "vectron.selector" (dict "root" . "component" (last $components)) | nindent 4 }}
  ports:
    - {name: http, port: 6333}
    - {name: grpc, port: 6334, appProtocol: kubernetes.io/h2c}
---
# Gives pods their DNS names, and lists them all for Prometheus.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "vectron.fullname" . }}-peers
  labels:
    {{- include "vectron.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "vectron.releaseSelector" . | nindent 4 }}
  ports:
    - {name: http, port: 6333}
    - {name: internal, port: 6335}
---
# A stable address at which starting pods meet while DNS still caches their old or missing records.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "vectron.fullname" . }}-discovery
  labels: {{- include "vectron.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector: {{- include "vectron.selector" (dict "root" . "component" (first $components)) | nindent 4 }}
  ports:
    - {name: internal, port: 6335}
