# Runs the general swarm on 20 pods, with the image of deploy/docker. `kubectl logs -l job-name=cartwheel-fuzz --tail=-1` prints the
# findings of each pod as JSON, with the shrunk scenario of each group of failures.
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
      containers:
        - name: fuzz
          image: cartwheel
          imagePullPolicy: IfNotPresent
          # Pod 3 runs the seeds from 300000 on.
          args:
            - fuzz
            - --seeds=$(JOB_COMPLETION_INDEX)00000..$(JOB_COMPLETION_INDEX)99999
            - --budget=50m
            - --threads=2
            - --json
          workingDir: /work
          resources:
            requests: { cpu: "2", memory: 1Gi }
          volumeMounts:
            - { name: work, mountPath: /work }
      volumes:
        - { name: work, emptyDir: {} }
