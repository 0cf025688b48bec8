{{/* The prefix of all names. A StatefulSet's name may have 52 characters, and "-controller" takes 11 of them. */}}
{{- define "trimaran.fullname" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- $combined := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- .Values.fullnameOverride | default $combined | trunc 41 | trimSuffix "-" -}}
{{- end -}}

{{/* The suffix of a Service's DNS name. */}}
{{- define "trimaran.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "trimaran.image" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end -}}

{{- define "trimaran.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Takes the root context and a component. */}}
{{- define "trimaran.componentSelector" -}}
{{ include "trimaran.selector" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* Takes the root context and an object's name. */}}
{{- define "trimaran.metadata" -}}
{{- $root := first . -}}
name: {{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "trimaran.selector" $root | nindent 2 }}
  app.kubernetes.io/version: {{ $root.Chart.AppVersion | replace "+" "_" | quote }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
  helm.sh/chart: {{ $root.Chart.Name }}-{{ $root.Chart.Version | replace "+" "_" }}
  {{- with $root.Values.commonLabels }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{/* The fields that all pods share. */}}
{{- define "trimaran.podDefaults" -}}
automountServiceAccountToken: false
{{- /* A Service named kafka would add variables such as KAFKA_PORT. */}}
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The fields that the pods of all Jobs share. They run where the brokers may run. */}}
{{- define "trimaran.jobPodDefaults" -}}
{{ include "trimaran.podDefaults" . }}
{{- range $field := list "nodeSelector" "tolerations" }}
{{- with index $.Values.brokers $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The fields that all containers share. */}}
{{- define "trimaran.containerDefaults" -}}
{{ include "trimaran.image" . }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{/* The source of the nodes' certificates: issue, ready-made or none. */}}
{{- define "trimaran.certificateSource" -}}
{{- if not .Values.tls.enabled }}none{{ else if .Values.tls.nodeCertificatesSecret }}ready-made{{ else }}issue{{ end -}}
{{- end -}}

{{/* Not empty if Helm generates the certificate authority. */}}
{{- define "trimaran.generatesAuthority" -}}
{{- if and (eq (include "trimaran.certificateSource" .) "issue") (not .Values.tls.existingSecret) }}true{{ end -}}
{{- end -}}

{{- define "trimaran.truststore" -}}
{{ ternary "/run/trimaran" "/etc/trimaran/certificates" (empty .Values.tls.nodeCertificatesSecret) }}/ca.pem
{{- end -}}

{{- define "trimaran.authoritySecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-ca" (include "trimaran.fullname" .)) }}
{{- end -}}

{{- define "trimaran.adminSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-admin" (include "trimaran.fullname" .)) }}
{{- end -}}

{{- define "trimaran.monitoringSecret" -}}
{{ .Values.monitoring.existingSecret | default (printf "%s-monitoring" (include "trimaran.fullname" .)) }}
{{- end -}}

{{- define "trimaran.httpScheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end -}}

{{/* The name that a broker advertises outside Kubernetes, if the values determine it. Takes the root context and an id. */}}
{{- define "trimaran.externalHost" -}}
{{- $external := (first .).Values.external -}}
{{- if $external.addresses -}}
{{ index $external.addresses (last .) }}
{{- else if $external.domain -}}
{{ include "trimaran.fullname" (first .) }}-broker-{{ last . }}.{{ $external.domain }}
{{- end -}}
{{- end -}}
