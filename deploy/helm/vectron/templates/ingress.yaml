{{- $hasTls := include "vectron.tlsSecret" . | empty | not }}
{{- if and .Values.ingress.rest.host (eq .Values.ingress.rest.host .Values.ingress.grpc.host) }}
{{- fail "ingress.rest.host and ingress.grpc.host must differ" }}
{{- end }}
{{- range $protocol, $port := dict "rest" "http" "grpc" "grpc" }}
{{- $values := index $.Values.ingress $protocol }}
{{- if $values.host }}
{{- /* The server enforces its own limit on the size of a request. */}}
{{- $defaults := dict
  "nginx.ingress.kubernetes.io/backend-protocol" (print (upper $port) (ternary "S" "" $hasTls))
  "nginx.ingress.kubernetes.io/proxy-body-size" "0" }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "vectron.fullname" $ }}-{{ $protocol }}
  labels: {{- include "vectron.labels" $ | nindent 4 }}
  annotations: {{- mergeOverwrite $defaults $values.annotations | toYaml | nindent 4 }}
spec:
  {{- with $.Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  # Always TLS, because requests carry API keys. Without a Secret, the controller uses its default
  # certificate.
  tls:
    - hosts: [{{ quote $values.host }}]
      {{- with $values.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $values.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "vectron.fullname" $ }}
                port: {name: {{ $port }}}
{{- end }}
{{- end }}
