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
    - {name: grpc, port: 6334, appProtocol: {{ include "vectron.tlsSecret" . | empty | ternary "kubernetes.io/h2c" "tls" }}}
---
# Headless Service that provides the pods' DNS names and the Prometheus scrape targets.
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
# A stable address through which starting pods discover each other while DNS records are stale.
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
