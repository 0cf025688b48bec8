{{- include "trimaran.checkValues" . }}
{{- include "trimaran.checkUpgrade" . }}
{{- $certificates := include "trimaran.certificateSource" . }}
{{- $bucket := .Values.tieredStorage }}
{{- range $role := list "controller" "broker" }}
{{- $values := index $.Values (printf "%ss" $role) }}
{{- $name := printf "%s-%s" (include "trimaran.fullname" $) $role }}
{{- $selector := include "trimaran.componentSelector" (list $ $role) }}
{{- $isBroker := eq $role "broker" }}
{{- $hasAdmin := and $isBroker $.Values.auth.enabled }}
{{- /* `helm upgrade --reuse-values` omits the defaults of values that the installed chart did not have. */}}
{{- $stopWait := int (dig "stopWaitSeconds" 300 $values) }}
{{- $rotationStep := int (dig "rotationStepSeconds" 300 $.Values.tls) }}
{{- /* Probes avoid the HTTP listener, which clients can exhaust, and which may require a client certificate. */}}
{{- $probe := printf "port: %s, scheme: %s" (ternary "inter-node" "controller" $isBroker) (include "trimaran.httpScheme" $ | upper) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "trimaran.metadata" (list $ $name) | nindent 2 }}
  {{- if not $isBroker }}
  annotations:
    trimaran/voters: {{ $values.replicas | quote }}
    trimaran/tls: {{ $.Values.tls.enabled | quote }}
  {{- end }}
spec:
  replicas: {{ $values.replicas }}
  serviceName: {{ $name }}
  # No pod is ready without a quorum, so an ordered start would never create the second one. Updates remain sequential.
  podManagementPolicy: Parallel
  minReadySeconds: {{ $values.minReadySeconds }}
  updateStrategy: {type: RollingUpdate}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $selector) $values.podLabels $.Values.commonLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "trimaran.configData" (list $ $role) | sha256sum | quote }}
        kubectl.kubernetes.io/default-container: trimaran
        {{- with $values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "trimaran.podDefaults" $ | nindent 6 }}
      {{- if and $isBroker (or $bucket.existingServiceAccount $bucket.serviceAccountAnnotations) }}
      serviceAccountName: {{ $bucket.existingServiceAccount | default $name | quote }}
      {{- end }}
      # The period includes the preStop hook.
      terminationGracePeriodSeconds: {{ add $values.terminationGracePeriodSeconds $stopWait }}
      {{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with index $values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      affinity:
        {{- with $values.nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (fromYaml $selector)) }}
        podAntiAffinity:
          {{- if eq $values.podAntiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {{- toYaml $term | nindent 14 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {{- toYaml $term | nindent 16 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ $values.zoneSpread }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      initContainers:
        - name: prepare
          {{- include "trimaran.containerDefaults" $ | nindent 10 }}
          command: [bash, /etc/trimaran/config/prepare.sh]
          env: {{- include "trimaran.prepareEnv" (list $ $role) | nindent 12 }}
          resources: {{- toYaml $values.resources | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/trimaran/config, readOnly: true}
            - {name: run, mountPath: /run/trimaran}
            {{- if eq $certificates "issue" }}
            - {name: authority, mountPath: /etc/trimaran/authority, readOnly: true}
            {{- else if eq $certificates "ready-made" }}
            - {name: certificates, mountPath: /etc/trimaran/certificates, readOnly: true}
            {{- end }}
      containers:
        - name: trimaran
          {{- include "trimaran.containerDefaults" $ | nindent 10 }}
          command: [trimaran-server, /run/trimaran/server.properties]
          {{- if or $isBroker $values.extraEnv }}
          env:
            {{- if $isBroker }}
            # These variables let `kubectl exec POD -- trimaran COMMAND` work without options.
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: TRIMARAN_SERVER
              value: {{ include "trimaran.httpScheme" $ }}://$(POD_NAME).{{ $name }}.{{ include "trimaran.domain" $ }}:8082
            {{- end }}
            {{- if $hasAdmin }}
            - {name: TRIMARAN_CA_FILE, value: {{ include "trimaran.truststore" $ }}}
            - {name: TRIMARAN_USER, value: {{ $.Values.auth.adminUser | quote }}}
            - {name: TRIMARAN_PASSWORD_FILE, value: /etc/trimaran/admin/password}
            {{- end }}
            {{- with $values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          {{- if and $isBroker $bucket.existingSecret }}
          envFrom:
            - secretRef: {name: {{ $bucket.existingSecret | quote }}}
          {{- end }}
          ports:
            {{- if $isBroker }}
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 8082}
            - {name: inter-node, containerPort: 8083}
            {{- if $.Values.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- else }}
            - {name: controller, containerPort: 9093}
            {{- end }}
          {{- if $stopWait }}
          lifecycle:
            preStop:
              exec:
                command:
                  - bash
                  - /etc/trimaran/config/pre-stop.sh
                  - {{ $stopWait | quote }}
                  - {{ include "trimaran.httpScheme" $ }}://localhost:{{ ternary 8083 9093 $isBroker }}/healthz
                  - {{ include "trimaran.fullname" $ }}.{{ include "trimaran.domain" $ }}
                  - {{ $.Values.clusterDomain | quote }}
          {{- end }}
          startupProbe:
            httpGet: {path: /healthz, {{ $probe }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
            terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
          livenessProbe:
            httpGet: {path: /healthz, {{ $probe }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ $values.terminationGracePeriodSeconds }}
          # This probe passes once the node has caught up. It fails while a broker is fenced or isolated, so that the
          # disruption budget counts that broker, but not because the quorum is down.
          readinessProbe:
            httpGet: {path: "/readyz?probe=rollout", {{ $probe }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 5
          resources: {{- toYaml $values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: config, mountPath: /etc/trimaran/config, readOnly: true}
            - {name: run, mountPath: /run/trimaran, readOnly: true}
            {{- if eq $certificates "ready-made" }}
            - {name: certificates, mountPath: /etc/trimaran/certificates, readOnly: true}
            {{- end }}
            {{- if $hasAdmin }}
            - {name: admin, mountPath: /etc/trimaran/admin, readOnly: true}
            {{- end }}
            {{- with $values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- if eq $certificates "issue" }}
        # This is a separate container, so that the server cannot read the authority's key.
        - name: certificates
          {{- include "trimaran.containerDefaults" $ | nindent 10 }}
          command: [bash, /etc/trimaran/config/certificates.sh, watch, {{ $rotationStep | quote }}]
          resources: {{- $.Values.tls.resources | default dict | toYaml | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/trimaran/config, readOnly: true}
            - {name: run, mountPath: /run/trimaran}
            - {name: authority, mountPath: /etc/trimaran/authority, readOnly: true}
        {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: run, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
        {{- if eq $certificates "issue" }}
        - {name: authority, secret: {secretName: {{ include "trimaran.authoritySecret" $ | quote }}}}
        {{- else if eq $certificates "ready-made" }}
        - {name: certificates, secret: {secretName: {{ $.Values.tls.nodeCertificatesSecret | quote }}}}
        {{- end }}
        {{- if $hasAdmin }}
        - {name: admin, secret: {secretName: {{ include "trimaran.adminSecret" $ | quote }}}}
        {{- end }}
        {{- with $values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storage.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ $values.storage.size | quote }}}
{{- end }}
