{{/* The pod template of a component. */}}
{{- define "vectron.pod" -}}
{{- $values := index .root.Values .component -}}
{{- $stateful := ne .component "gateway" -}}
{{- $tls := include "vectron.tlsSecret" .root -}}
{{- $nodeTls := include "vectron.secret" (dict "root" .root "kind" "nodeTls") -}}
{{- $backupKey := .root.Values.backup.existingKeySecret -}}
{{- if $backupKey }}{{ $_ := required "backup.existingKeySecret needs backup.url" .root.Values.backup.url }}{{ end -}}
{{- $scheme := empty $tls | ternary "HTTP" "HTTPS" -}}
metadata:
  labels: {{- include "vectron.selector" . | nindent 4 }}
  {{- with $values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "vectron.podBase" . | nindent 2 }}
  serviceAccountName: {{ include "vectron.serviceAccount" .root | quote }}
  terminationGracePeriodSeconds: {{ .root.Values.terminationGracePeriodSeconds }}
  {{- with $values.affinity }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  topologySpreadConstraints:
    {{- if hasKey $values "topologySpreadConstraints" }}
    {{- toYaml $values.topologySpreadConstraints | nindent 4 }}
    {{- else }}
    {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: {{ eq . "kubernetes.io/hostname" | ternary "DoNotSchedule" "ScheduleAnyway" }}
      nodeTaintsPolicy: Honor
      labelSelector:
        matchLabels: {{- include "vectron.selector" $ | nindent 10 }}
    {{- end }}
    {{- end }}
  containers:
    - name: vectron
      {{- include "vectron.containerBase" .root | nindent 6 }}
      args:
        - serve
        {{- if $tls }}
        - --tls-cert=/etc/vectron/tls/tls.crt
        - --tls-key=/etc/vectron/tls/tls.key
        {{- else if .root.Values.security.enabled }}
        - --behind-tls-proxy
        {{- else }}
        - --insecure
        {{- end }}
        {{- if $nodeTls }}
        - --node-cert=/etc/vectron/node-tls/tls.crt
        - --node-key=/etc/vectron/node-tls/tls.key
        - --node-ca-cert=/etc/vectron/node-tls/ca.crt
        {{- end }}
        - --peers={{ include "vectron.peers" .root }}
        {{- if not $stateful }}
        # This name resolves to every node, so that a gateway can start while all placement driver
        # pods are down.
        - --peers={{ include "vectron.fullname" .root }}-peers:6335
        {{- end }}
        - --discovery={{ include "vectron.fullname" .root }}-discovery:6335
        - --shutdown-delay-seconds={{ .root.Values.shutdownDelaySeconds }}
        {{- if ne .component "combined" }}
        - --roles={{ .component }}
        {{- end }}
        {{- if $stateful }}
        - --data-dir=/var/lib/vectron
        - --internal-listen=0.0.0.0:6335
        - --advertise=$(POD_NAME).{{ include "vectron.fullname" .root }}-peers:6335
        - --label=host=$(NODE_NAME)
        - --rejoin
        {{- $workers := eq .root.Values.topology "combined" | ternary .root.Values.combined .root.Values.worker }}
        {{- if ge (int $workers.replicas) 3 }}
        # Set explicitly, so that collections created before all workers join also get 3 replicas.
        - --default-replication-factor=3
        {{- end }}
        {{- end }}
        {{- with .root.Values.backup.url }}
        {{- $key := print (contains "?" . | ternary "&" "?") "key_file=/etc/vectron/backup-key/key" }}
        - {{ print "--backup-target=default=" . (empty $backupKey | ternary "" $key) | quote }}
        {{- end }}
        {{- range $flag, $value := mergeOverwrite (deepCopy .root.Values.settings) ($values.settings | default dict) }}
        {{- range kindIs "slice" $value | ternary $value (list $value) }}
        {{- /* Helm would print 1000000 as 1e+06. */}}
        - {{ printf "--%s=%v" $flag (kindIs "float64" . | ternary (toJson .) .) | quote }}
        {{- end }}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        {{- include "vectron.clientEnv" .root | nindent 8 }}
        {{- with include "vectron.secret" (dict "root" .root "kind" "apiKey") }}
        - name: VECTRON_READ_ONLY_API_KEY
          valueFrom: {secretKeyRef: {name: {{ quote . }}, key: read-only-api-key, optional: true}}
        {{- end }}
        {{- with .root.Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      envFrom:
        {{- with .root.Values.backup.existingSecret }}
        - secretRef:
            name: {{ quote . }}
        {{- end }}
        {{- with .root.Values.extraEnvFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - {name: http, containerPort: 6333}
        - {name: grpc, containerPort: 6334}
        {{- if $stateful }}
        - {name: internal, containerPort: 6335}
        {{- end }}
      # No startup probe: /livez responds as soon as the process listens, even during recovery.
      livenessProbe:
        httpGet: {path: /livez, port: http, scheme: {{ $scheme }}}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
        periodSeconds: 2
        timeoutSeconds: 2
      resources: {{- toYaml $values.resources | nindent 8 }}
      volumeMounts:
        {{- if $stateful }}
        - {name: data, mountPath: /var/lib/vectron}
        {{- end }}
        {{- include "vectron.clientMounts" .root | nindent 8 }}
        {{- if $nodeTls }}
        - {name: node-tls, mountPath: /etc/vectron/node-tls, readOnly: true}
        {{- end }}
        {{- if $backupKey }}
        - {name: backup-key, mountPath: /etc/vectron/backup-key, readOnly: true}
        {{- end }}
        {{- with .root.Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    {{- range $name, $secret := dict "tls" $tls "node-tls" $nodeTls "backup-key" $backupKey }}
    {{- if $secret }}
    # 288 is the file mode 0440 in decimal.
    - {name: {{ $name }}, secret: {secretName: {{ quote $secret }}, defaultMode: 288}}
    {{- end }}
    {{- end }}
    {{- with .root.Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
