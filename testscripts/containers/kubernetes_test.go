//go:build containers

package containers

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
)

func TestKubernetes(t *testing.T) {
	if out, err := exec.Command("sh", "-eu", "node.sh").CombinedOutput(); err != nil {
		t.Fatalf("starting the node: %v\n%s", err, out)
	}
	t.Run("cron", func(t *testing.T) {
		t.Parallel()
		testEvents(t, cronJobOnRedis)
		t.Run("skip", func(t *testing.T) {
			tr := newTrial(t)
			if _, log := tr.runAndSkip(cronJobOnRedis(tr)); !strings.Contains(log, "already ran") {
				t.Errorf("the log does not explain the skip:\n%s", log)
			}
		})
	})
	t.Run("leases", func(t *testing.T) {
		t.Parallel()
		testEvents(t, cronJobOnLeases)
		t.Run("inspect", func(t *testing.T) {
			tr := newTrial(t)
			cronJobOnLeases(tr).start()
			tr.nextJob()
			line := blocks(t, "backends/kubernetes.md", "Reach the locks from outside the cluster")[0]
			if out := tr.sh(replace(t, line, "jobs", tr.id)); !strings.Contains(out, "start-1") {
				t.Errorf("the pod is not shown as the holder:\n%s", out)
			}
		})
	})
}

func cronJobOnRedis(t *trial) recipe {
	return t.cronJob(blocks(t.T, "containers.md", "Kubernetes CronJob")[0], "registry.example/backup", "nightly")
}

func cronJobOnLeases(t *trial) recipe {
	t.backend = "k8s:///" + t.id
	manifest := blocks(t.T, "backends/kubernetes.md", "Lock a job in a pod")[0]
	return t.cronJob(replace(t.T, manifest, "jobs", t.id), "registry.example/app", "database")
}

// createJob starts the Job $2 from the CronJob in the namespace $1, and prints its first pod.
const createJob = `kubectl -n $1 create job $2 --from $(kubectl -n $1 get cronjob -o name) >/dev/null
until kubectl -n $1 get pod -l job-name=$2 -o name | grep .; do sleep 1; done`

// awaitPod ends with the log and the exit code of the pod $2.
const awaitPod = `ended='.status.containerStatuses[0].state.terminated'
kubectl -n $1 wait --timeout 1h --for "jsonpath={$ended.reason}" $2 >/dev/null
kubectl -n $1 logs $2
exit $(kubectl -n $1 get $2 -o "jsonpath={$ended.exitCode}")`

// cronJob applies a manifest in a namespace that enforces the profile "restricted". Only the test starts its Jobs.
func (t *trial) cronJob(manifest, printedImage, lock string) recipe {
	image := t.image(withDlock)
	t.sh(`docker push -q $2
		kubectl create namespace $1
		kubectl label namespace $1 pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted
		echo "$3" | kubectl -n $1 create --warnings-as-errors -f -
		kubectl -n $1 patch $(kubectl -n $1 get cronjob -o name) -p '{"spec": {"suspend": true}}'`,
		t.id, image, replace(t.T, t.withMaxRun(manifest), printedImage, image))
	t.Cleanup(func() { // otherwise a failed Job would go on starting pods
		if out, err := exec.Command("kubectl", "-n", t.id, "delete", "job", "--all", "--wait=false").CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
	})
	starts := 0
	return recipe{
		lock: lock,
		stop: "kubectl -n " + t.id + " delete pod --all --wait=false",
		start: func() func() outcome {
			starts++
			pod := t.sh(createJob, t.id, fmt.Sprint("start-", starts))
			return func() outcome { return t.start(awaitPod, t.id, pod)() }
		},
	}
}
