{{- /*
An upgrade finds the generated credentials with `lookup`. They outlive the release, as the volumes do. They are immutable,
so that a tool without `lookup`, such as `helm template`, fails instead of replacing them under a running cluster.
*/ -}}
{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $name := include "trimaran.adminSecret" . }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "trimaran.metadata" (list . $name) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  password: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "password" (randAlphaNum 32 | b64enc) | quote }}
{{- end }}

{{- if include "trimaran.generatesAuthority" . }}
{{- $name := include "trimaran.authoritySecret" . }}
{{- $authority := "" }}
{{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
  {{- $authority = buildCustomCert (index . "tls.crt") (index . "tls.key") }}
{{- else }}
  {{- $authority = genCA $name 3650 }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "trimaran.metadata" (list . $name) | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
immutable: true
data:
  tls.crt: {{ $authority.Cert | b64enc }}
  tls.key: {{ $authority.Key | b64enc }}
---
# Clients mount this copy of the authority's certificate, so that they need no access to its key.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trimaran.metadata" (list . $name) | nindent 2 }}
immutable: true
data:
  ca.crt: {{ $authority.Cert | quote }}

{{- if and .Values.monitoring.enabled (not .Values.monitoring.existingSecret) }}
{{- $name := include "trimaran.monitoringSecret" . }}
{{- $checksum := print $authority.Cert .Values.monitoring.commonName | sha256sum }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "trimaran.metadata" (list . $name) | nindent 2 }}
  annotations:
    checksum/request: {{ $checksum | quote }}
type: kubernetes.io/tls
data:
  {{- if eq (dig "metadata" "annotations" "checksum/request" "" $existing) $checksum }}
  {{- toYaml $existing.data | nindent 2 }}
  {{- else }}
  {{- $client := genSignedCert .Values.monitoring.commonName nil nil 3650 $authority }}
  ca.crt: {{ $authority.Cert | b64enc }}
  tls.crt: {{ $client.Cert | b64enc }}
  tls.key: {{ $client.Key | b64enc }}
  {{- end }}
{{- end }}
{{- end }}
