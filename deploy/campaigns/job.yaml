# Fuzzes the general swarm (randomly generated scenarios) on 20 pods, using the image from deploy/docker. To
# print each pod's findings as JSON, with a shrunk scenario for each group of failures:
#   kubectl logs -l job-name=cartwheel-fuzz --tail=-1
apiVersion: batch/v1
kind: Job
metadata:
  name: cartwheel-fuzz
spec:
  completionMode: Indexed
  completions: 20
  parallelism: 20
  # A failing seed would only fail again, and must not stop the other pods.
  backoffLimitPerIndex: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: fuzz
          image: cartwheel
          imagePullPolicy: IfNotPresent
          # For example, pod 3 starts at seed 300000.
          args:
            - fuzz
            - --seeds=$(JOB_COMPLETION_INDEX)00000..$(JOB_COMPLETION_INDEX)99999
            - --budget=50m
            - --threads=2
            - --json
          workingDir: /work
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: ["ALL"] }
          resources:
            requests: { cpu: "2", memory: 1Gi }
          volumeMounts:
            - { name: work, mountPath: /work }
      volumes:
        - { name: work, emptyDir: {} }
