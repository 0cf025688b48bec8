{{- range $role := list "controller" "broker" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-%s" (include "trimaran.fullname" $) $role)) | nindent 2 }}
data: {{- include "trimaran.configData" (list $ $role) | nindent 2 }}
{{- end }}
