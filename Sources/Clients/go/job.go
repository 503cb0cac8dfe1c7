package holdfast

import (
	"net"
	"os"
	"strconv"
)

// A Job is a run of a job or task.
type Job struct {
	Key string
	// Token is the fencing token, which increases with every run.
	Token uint64
	Host  string
}

// CurrentJob returns the job that runs this process, and whether Holdfast has started it.
func CurrentJob() (Job, bool) {
	token, err := strconv.ParseUint(os.Getenv("HOLDFAST_TOKEN"), 10, 64)
	job := Job{os.Getenv("HOLDFAST_KEY"), token, os.Getenv("HOLDFAST_HOST")}
	return job, err == nil && job.Key != "" && job.Host != ""
}

// NotifyReady reports that the job is ready, if it has "ready: notify".
func (Job) NotifyReady() error { return notify("READY=1") }

// NotifyAlive resets the job's watchdog, if it has one.
func (Job) NotifyAlive() error { return notify("WATCHDOG=1") }

// notify sends a message as sd_notify(3) does.
func notify(message string) error {
	address := os.Getenv("NOTIFY_SOCKET")
	if address == "" {
		return nil
	}
	connection, err := net.Dial("unixgram", address)
	if err != nil {
		return err
	}
	defer connection.Close()
	_, err = connection.Write([]byte(message))
	return err
}
