{{- $labels := include "borealis.labels" (list . "machine") }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "borealis.metadata" (list . "machine") | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}--pods
  # No pod can become ready before a quorum runs.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
      annotations: {{ merge (dict "borealis/settings" (include "borealis.startSettings" . | sha256sum)) .Values.podAnnotations | toJson }}
    spec:
      serviceAccountName: {{ .Release.Name | quote }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- range $name, $value := pick .Values "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
      {{- if $value }}
      {{ $name }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
      # The full names of the pods are resolved without the search list.
      dnsConfig:
        options: [{name: ndots, value: "4"}]
      # Each of the first three pods is a zone of Borealis, and further pods join the zone of their location.
      topologySpreadConstraints:
        {{- range $key := list "kubernetes.io/hostname" .Values.zones.label | uniq }}
        - topologyKey: {{ quote $key }}
          maxSkew: 1
          {{- $required := or $.Values.zones.required (eq $key "kubernetes.io/hostname") }}
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" $required }}
          {{- if and $required (include "borealis.keepsApart" (list $ $key)) }}
          minDomains: 3
          {{- end }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{ $labels }}
            matchExpressions: [{key: apps.kubernetes.io/pod-index, operator: In, values: ["0", "1", "2"]}]
        {{- end }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" .Values.zones.label | uniq }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ quote . }}
                labelSelector:
                  matchLabels: {{ $labels }}
            {{- end }}
      containers:
        - name: borealis
          image: {{ required "set image to the image of `make image` in your registry" .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          {{- /* Kubernetes would expand $(NAME) in an argument. */}}
          args: {{ prepend .Values.options "pod" | toJson | replace "$" "$$" }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- with .Values.defaultPostgreSQL }}
            - {name: BOREALIS_DEFAULT_POSTGRESQL, value: {{ quote . }}}
            {{- end }}
          {{- with .Values.environmentSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          securityContext: {privileged: true}
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          ports:
            - {name: api, containerPort: 7480}
          startupProbe:
            tcpSocket: {port: api}
            periodSeconds: 2
            failureThreshold: 300
          # A request would go to the leader, so its failure would say nothing about this pod.
          livenessProbe:
            tcpSocket: {port: api}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [test, -e, /run/borealis-container/ready]}
            periodSeconds: 5
            timeoutSeconds: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/borealis}
            - {name: shared-memory, mountPath: /dev/shm}
            - {name: runtime, mountPath: /run/borealis-container}
            {{- if .Values.backup.claim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- if .Values.mountedSecret }}
            - {name: secret, mountPath: /etc/borealis/secret, readOnly: true}
            {{- end }}
      volumes:
        - {name: shared-memory, emptyDir: {medium: Memory}}
        # The keys must not reach the node's disk.
        - {name: runtime, emptyDir: {medium: Memory}}
        {{- with .Values.backup.claim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.mountedSecret }}
        # The mode is 0400, because the database servers run as other users and must not read the files.
        - name: secret
          secret: {secretName: {{ quote . }}, defaultMode: 256}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
