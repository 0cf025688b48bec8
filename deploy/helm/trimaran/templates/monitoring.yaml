{{- define "trimaran.monitoringJobSpec" -}}
{{- $name := include "trimaran.fullname" . -}}
# The command fails until the cluster is up. Kubernetes retries it, at most every five minutes.
backoffLimit: 1000
template:
  metadata:
    labels:
      {{- merge (include "trimaran.componentSelector" (list . "monitoring-acl") | fromYaml) .Values.commonLabels | toYaml | nindent 6 }}
  spec:
    {{- include "trimaran.jobPodDefaults" . | nindent 4 }}
    restartPolicy: OnFailure
    containers:
      - name: trimaran
        {{- include "trimaran.containerDefaults" . | nindent 8 }}
        command: [trimaran, acl, add, --cluster, --operation=describe, {{ printf "--principal=User:CN=%s" .Values.monitoring.commonName | quote }}]
        env:
          - {name: TRIMARAN_SERVER, value: "https://{{ $name }}.{{ include "trimaran.domain" . }}:8082"}
          - {name: TRIMARAN_CA_FILE, value: /etc/trimaran/monitoring/ca.crt}
          - {name: TRIMARAN_USER, value: {{ .Values.auth.adminUser | quote }}}
          - {name: TRIMARAN_PASSWORD_FILE, value: /etc/trimaran/admin/password}
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 64Mi}
        volumeMounts:
          - {name: monitoring, mountPath: /etc/trimaran/monitoring, readOnly: true}
          - {name: admin, mountPath: /etc/trimaran/admin, readOnly: true}
    volumes:
      - {name: monitoring, secret: {secretName: {{ include "trimaran.monitoringSecret" . | quote }}}}
      - {name: admin, secret: {secretName: {{ include "trimaran.adminSecret" . | quote }}}}
{{- end }}

{{- if .Values.monitoring.enabled }}
{{- $name := include "trimaran.fullname" . }}
{{- $secret := include "trimaran.monitoringSecret" . | quote }}
{{- $metadata := include "trimaran.metadata" (list . $name) | fromYaml }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- mergeOverwrite $metadata (dict "labels" .Values.monitoring.labels) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "trimaran.selector" . | nindent 6 }}
  podMetricsEndpoints:
    {{- range $role, $port := dict "broker" "http" "controller" "controller" }}
    - port: {{ $port }}
      path: /metrics
      interval: {{ $.Values.monitoring.scrapeInterval }}
      scheme: {{ include "trimaran.httpScheme" $ }}
      {{- if $.Values.tls.enabled }}
      tlsConfig:
        # Prometheus connects to a pod's IP address, which no certificate contains.
        serverName: {{ $name }}-{{ $role }}.{{ include "trimaran.domain" $ }}
        ca: {secret: {name: {{ $secret }}, key: ca.crt}}
        cert: {secret: {name: {{ $secret }}, key: tls.crt}}
        keySecret: {name: {{ $secret }}, key: tls.key}
      {{- end }}
      relabelings:
        - action: replace
          targetLabel: cluster
          replacement: {{ $.Values.monitoring.clusterLabel | default (printf "%s.%s" $name $.Release.Namespace) | quote }}
        # The alert rules recognise a node that has never responded by this name.
        - {action: replace, targetLabel: job, replacement: trimaran}
        # A node's series continue when its pod gets another address.
        - action: replace
          targetLabel: instance
          sourceLabels: [__meta_kubernetes_pod_name]
    {{- end }}

{{- if .Values.auth.enabled }}
{{- $spec := include "trimaran.monitoringJobSpec" . }}
---
# Allows Prometheus to read the brokers' metrics. A Job is immutable, so another specification needs another name.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "trimaran.metadata" (list . (printf "%s-acl-%s" $name (sha256sum $spec | trunc 8))) | nindent 2 }}
spec: {{- $spec | nindent 2 }}
{{- end }}
{{- end }}
