{{/*
An upgrade that lowers `replicas` drains the surplus pods before they stop, and removes their nodes
afterwards. Other upgrades have no hooks, so they also work while the cluster is down.
*/}}
{{- range without (include "vectron.components" . | splitList " ") "gateway" }}
{{- $context := dict "root" $ "component" . }}
{{- $name := include "vectron.name" $context }}
{{- $replicas := (index $.Values .).replicas | int }}
{{- $current := lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if lt $replicas $current }}
{{- range $step, $hook := dict "drain" "pre-upgrade" "remove" "post-upgrade" }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $step }}
  labels: {{- include "vectron.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  podFailurePolicy:
    rules:
      # Exit code 2 means that the cluster rejected the change, so a retry would not help.
      - {action: FailJob, onExitCodes: {operator: In, values: [2]}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: vectron-admin
        app.kubernetes.io/instance: {{ $.Release.Name | quote }}
    spec:
      {{- include "vectron.podBase" $context | nindent 6 }}
      restartPolicy: Never
      volumes: {{- include "vectron.clientVolumes" $ | nindent 8 }}
      containers:
        - name: {{ $step }}
          {{- include "vectron.containerBase" $ | nindent 10 }}
          args:
            - admin
            - decommission
            - --server={{ include "vectron.fullname" $ }}:6334
            - --statefulset={{ $name }}
            - --replicas={{ $replicas }}
            {{- if eq $step "drain" }}
            - --drain-only
            {{- end }}
          env: {{- include "vectron.clientEnv" $ | nindent 12 }}
          volumeMounts: {{- include "vectron.clientMounts" $ | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
{{- end }}
{{- end }}
{{- end }}
