{{- /* Takes the root context and the current number of brokers, which is 0 if the Job must find it out. */ -}}
{{- define "trimaran.scaleDownJobSpec" -}}
{{- $oldBrokers := last . -}}
{{- with first . -}}
{{- $name := printf "%s-broker" (include "trimaran.fullname" .) -}}
{{- $scheme := include "trimaran.httpScheme" . -}}
{{- $domain := include "trimaran.domain" . -}}
{{- $servers := list -}}
{{- range $id := until (int .Values.brokers.replicas) -}}
  {{- $servers = append $servers (printf "%s://%s-%d.%s.%s:8082" $scheme $name $id $name $domain) -}}
{{- end -}}
backoffLimit: 0
activeDeadlineSeconds: 240
ttlSecondsAfterFinished: 3600
template:
  metadata:
    labels:
      {{- merge (include "trimaran.componentSelector" (list . "scale-down-check") | fromYaml) .Values.commonLabels | toYaml | nindent 6 }}
  spec:
    {{- include "trimaran.jobPodDefaults" . | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: trimaran
        {{- include "trimaran.containerDefaults" . | nindent 8 }}
        command:
          - bash
          - -c
          - |
            {{- .Files.Get "files/check-scale-down.sh" | trim | nindent 12 }}
        {{- /* Every reference is optional, because Argo CD also runs this hook before the first installation. */}}
        env:
          - {name: NEW_BROKERS, value: {{ .Values.brokers.replicas | quote }}}
          - name: OLD_BROKERS
            {{- if $oldBrokers }}
            value: {{ $oldBrokers | quote }}
            {{- else }}
            valueFrom: {configMapKeyRef: {name: {{ $name }}, key: replicas, optional: true}}
            {{- end }}
          - {name: KUBECTL_EXEC, value: "kubectl -n {{ .Release.Namespace }} exec {{ $name }}-0 --"}
          - {name: TRIMARAN_SERVER, value: {{ join "," $servers | quote }}}
          {{- if .Values.tls.enabled }}
          {{- $readyMade := .Values.tls.nodeCertificatesSecret }}
          - name: AUTHORITY
            valueFrom:
              secretKeyRef:
                name: {{ $readyMade | default (include "trimaran.authoritySecret" .) | quote }}
                key: {{ ternary "tls.crt" "ca.pem" (empty $readyMade) }}
                optional: true
          - name: EXTRA_AUTHORITIES
            valueFrom: {configMapKeyRef: {name: {{ $name }}, key: extra-authorities.pem, optional: true}}
          - {name: TRIMARAN_CA_FILE, value: /dev/shm/ca.pem}
          - {name: TRIMARAN_USER, value: {{ .Values.auth.adminUser | quote }}}
          - {name: TRIMARAN_PASSWORD_FILE, value: /etc/trimaran/admin/password}
          {{- end }}
        resources:
          requests: {cpu: 10m, memory: 64Mi}
          limits: {memory: 64Mi}
    {{- if .Values.auth.enabled }}
        volumeMounts:
          - {name: admin, mountPath: /etc/trimaran/admin, readOnly: true}
    volumes:
      - {name: admin, secret: {secretName: {{ include "trimaran.adminSecret" . | quote }}, optional: true}}
    {{- end }}
{{- end -}}
{{- end }}

{{- if not .Values.skipScaleDownCheck }}
{{- $name := include "trimaran.fullname" . }}
{{- /*
With `lookup`, only an upgrade that removes brokers needs the Job. A rollback always needs it, because it runs the hooks that
were rendered for an earlier revision.
*/}}
{{- $hooks := dict "pre-upgrade,pre-rollback" 0 }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" $name) }}
  {{- $hooks = dict "pre-rollback" 0 }}
  {{- if gt (int .spec.replicas) (int $.Values.brokers.replicas) }}
    {{- $_ := set $hooks "pre-upgrade" (int .spec.replicas) }}
  {{- end }}
{{- end }}
{{- range $events, $oldBrokers := $hooks }}
{{- $spec := include "trimaran.scaleDownJobSpec" (list $ $oldBrokers) }}
---
# Refuses to remove a broker that has replicas. A Job is immutable, so another specification needs another name.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-scale-down-%s" $name (sha256sum $spec | trunc 8))) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec: {{- $spec | nindent 2 }}
{{- end }}
{{- end }}
