{{- with .Values.tieredStorage.serviceAccountAnnotations }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-broker" (include "trimaran.fullname" $))) | nindent 2 }}
  annotations: {{- toYaml . | nindent 4 }}
{{- end }}
