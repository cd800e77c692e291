// This program takes a lock with client-go's leader election, and runs a command while it is the leader. Tests
// let it compete with dlock.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const busy = 75 // exit code if the lock is busy for longer than -wait

func main() {
	kubeconfig := flag.String("kubeconfig", "", "configuration `FILE`")
	namespace := flag.String("namespace", "default", "namespace of the Lease")
	lease := flag.Duration("lease", 4*time.Second, "LeaseDuration; the other settings follow from it")
	wait := flag.Duration("wait", time.Minute, "give up after it")
	flag.Parse()
	code, err := run(*kubeconfig, *namespace, flag.Arg(0), *lease, *wait, flag.Args()[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(code)
}

// run runs command as the leader, and returns its exit code.
func run(kubeconfig, namespace, name string, lease, wait time.Duration, command []string) (int, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return 1, err
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return 1, err
	}
	ctx, release := context.WithCancel(context.Background())
	defer release()
	giveUp := time.AfterFunc(wait, release)
	ended := make(chan int, 1)
	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: namespace, Name: name},
			Client:     client.CoordinationV1(),
			LockConfig: resourcelock.ResourceLockConfig{Identity: uuid.NewString()},
		},
		LeaseDuration: lease, RenewDeadline: lease / 2, RetryPeriod: lease / 10,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) {
				if !giveUp.Stop() {
					return
				}
				c := exec.CommandContext(ctx, command[0], command[1:]...) // killed if the lock is lost
				c.Stdin, c.Stdout, c.Stderr = os.Stdin, os.Stdout, os.Stderr
				err := c.Run()
				if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
					fmt.Fprintln(os.Stderr, err)
				}
				ended <- c.ProcessState.ExitCode()
				release()
			},
			OnStoppedLeading: func() {},
		},
	})
	if ctx.Err() == nil {
		return <-ended, errors.New("the lock was lost")
	}
	select {
	case code := <-ended:
		return code, nil
	default:
		return busy, nil
	}
}
