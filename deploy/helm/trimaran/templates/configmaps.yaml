{{- range $role := list "controller" "broker" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-%s" (include "trimaran.fullname" $) $role)) | nindent 2 }}
data: {{- include "trimaran.configData" (list $ $role) | nindent 2 }}
  # A change of these keys restarts no pod.
  extra-authorities.pem: {{ $.Values.tls.extraAuthorities | default "" | quote }}
  replicas: {{ (index $.Values (printf "%ss" $role)).replicas | quote }}
{{- end }}
