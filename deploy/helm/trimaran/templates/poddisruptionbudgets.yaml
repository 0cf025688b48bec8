{{- range $role := list "controller" "broker" }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-%s" (include "trimaran.fullname" $) $role)) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "trimaran.componentSelector" (list $ $role) | nindent 6 }}
{{- end }}
