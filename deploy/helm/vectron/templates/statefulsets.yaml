{{- $other := dict "root" . "component" (eq .Values.topology "combined" | ternary "placement" "combined") }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "vectron.name" $other) }}
{{- fail "topology cannot be changed: the new pods would start an empty cluster" }}
{{- end }}
{{- range without (include "vectron.components" . | splitList " ") "gateway" }}
{{- $context := dict "root" $ "component" . }}
{{- $values := index $.Values . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "vectron.name" $context }}
  labels: {{- include "vectron.labels" $ | nindent 4 }}
spec:
  serviceName: {{ include "vectron.fullname" $ }}-peers
  replicas: {{ $values.replicas }}
  # Pods start in parallel because none is ready without a quorum. Updates are still sequential.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "vectron.selector" $context | nindent 6 }}
  template: {{- include "vectron.pod" $context | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- if hasKey $values.storage "className" }}
        storageClassName: {{ $values.storage.className | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ $values.storage.size }}
{{- end }}
