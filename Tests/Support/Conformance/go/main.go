// Runs one step of the clients' conformance suite. ClientConformance.swift describes the steps.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"holdfast"
)

var (
	client = holdfast.NewClient("")
	ctx    = context.Background()
)

func end() {
	fmt.Println("end")
	time.Sleep(300 * time.Second)
	os.Exit(0)
}

func check(err error) {
	if err == nil {
		return
	}
	for name, kind := range map[string]error{
		"Busy": holdfast.ErrBusy, "LockLost": holdfast.ErrLockLost,
		"PermissionDenied": holdfast.ErrPermissionDenied, "Unreachable": holdfast.ErrUnreachable,
		"Conflict": holdfast.ErrConflict, "InvalidRequest": holdfast.ErrInvalidRequest, "NotReady": holdfast.ErrNotReady,
		"Reset": syscall.ECONNRESET,
	} {
		if errors.Is(err, kind) {
			fmt.Println("error", name, err)
			end()
		}
	}
	panic(err)
}

func must[Value any](value Value, err error) Value {
	check(err)
	return value
}

func work(held context.Context, token uint64, stopFile string) {
	fmt.Println("held", token)
	for _, err := os.Stat(stopFile); err != nil; _, err = os.Stat(stopFile) {
		select {
		case <-held.Done():
			fmt.Println("lost")
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}

func count(name, trace string) {
	file := must(os.OpenFile(trace, os.O_WRONLY|os.O_APPEND, 0))
	var group sync.WaitGroup
	for thread := 0; thread < 2; thread++ {
		group.Add(1)
		go func() {
			defer group.Done()
			for round := 0; round < 10; round++ {
				lock := must(client.Lock(ctx, name))
				fmt.Fprintln(file, "enter", lock.Token())
				time.Sleep(5 * time.Millisecond)
				fmt.Fprintln(file, "leave", lock.Token())
				check(lock.Unlock())
			}
		}()
	}
	group.Wait()
}

func hold(name, seconds, stopFile, option string) {
	if option == "lead" {
		term := must(client.Election("app", strings.TrimPrefix(name, "app/")).Campaign(ctx, nil))
		work(term.Context(), term.Token(), stopFile)
		check(term.Resign())
		return
	}
	var options []holdfast.LockOption
	if option == "permits" {
		options = append(options, holdfast.WithPermits(2))
	} else if strings.HasPrefix(option, "notify") {
		options = append(options, holdfast.NotifyOnLost())
	}
	var lock *holdfast.Lock
	if seconds == "0" {
		lock = must(client.TryLock(ctx, name, options...))
	} else {
		wait, cancel := context.WithTimeout(ctx, must(time.ParseDuration(seconds+"s")))
		lock = must(client.Lock(wait, name, options...))
		cancel()
	}
	if option == "child" {
		child := exec.Command("sleep", "300")
		check(child.Start())
		fmt.Println("child", child.Process.Pid)
	}
	work(lock.Context(), lock.Token(), stopFile)
	if option == "notify-deaf" {
		time.Sleep(300 * time.Second)
	}
	check(lock.Unlock())
	fmt.Println("released")
}

func values() {
	const key = "a b+c/é"
	first := must(client.Put(ctx, "app", key, []byte{0xff, 0}, holdfast.IfToken(0)))
	if read := must(client.Get(ctx, "app", key)); !bytes.Equal(read.Value, []byte{0xff, 0}) || read.Token != first.Token {
		panic(read)
	}
	second := must(client.Put(ctx, "app", key, nil,
		holdfast.IfToken(first.Token), holdfast.WithTTL(10*time.Minute), holdfast.WithFence(2)))
	for _, option := range []holdfast.PutOption{holdfast.IfToken(0), holdfast.IfToken(first.Token), holdfast.WithFence(1)} {
		if _, err := client.Put(ctx, "app", key, nil, option); errors.Is(err, holdfast.ErrConflict) {
			fmt.Println("conflict")
		}
	}
	if errors.Is(client.CompareAndDelete(ctx, "app", key, first.Token), holdfast.ErrConflict) {
		fmt.Println("conflict")
	}
	check(client.CompareAndDelete(ctx, "app", key, second.Token))
	_, missingValue := client.Get(ctx, "app", key)
	_, missingJob := client.Whereis(ctx, "app/none")
	for _, err := range []error{client.Delete(ctx, "app", key), missingValue, missingJob} {
		if !errors.Is(err, holdfast.ErrNotFound) {
			panic(err)
		}
	}
	fmt.Println("deleted True False")
}

func show(key string, entry *holdfast.Entry) {
	if entry == nil {
		entry = &holdfast.Entry{Value: []byte("gone")}
	}
	fmt.Printf("%s=%s\n", key, entry.Value)
}

func task(argument string) {
	request := holdfast.TaskRequest{Arguments: []string{argument}, Key: "once"}
	first := must(client.Enqueue(ctx, "tasks", request))
	if again := must(client.Enqueue(ctx, "tasks", request)); again.ID != first.ID {
		panic(again)
	}
	empty := must(client.Enqueue(ctx, "tasks", holdfast.TaskRequest{}))
	good, bad := must(client.Wait(ctx, "tasks", first.ID)), must(client.Wait(ctx, "tasks", empty.ID))
	fmt.Println(good.State, good.ExitStatus, bad.State, bad.ExitStatus)
}

func run(key, program, field, seconds string) {
	limited, cancel := context.WithTimeout(ctx, must(time.ParseDuration(seconds+"s")))
	defer cancel()
	spec := holdfast.Spec{"command": []string{program}, field: 8123, "ready": holdfast.Spec{"tcp": true}}
	processes := make(chan holdfast.Process)
	for range [10]int{} {
		go func() { processes <- must(client.Run(limited, key, spec)) }()
	}
	for range [10]int{} {
		process := <-processes
		if answer := must(ask(key)); answer != fmt.Sprint(process.PID) {
			panic(answer)
		}
		fmt.Println("process", process.Host, process.PID, process.Token)
	}
}

func ask(key string) (string, error) {
	connection, err := client.Connect(ctx, key)
	if err != nil {
		return "", err
	}
	defer connection.Close()
	answer, err := io.ReadAll(connection)
	return string(answer), err
}

func monotonicTime() int64 {
	var now syscall.Timespec
	syscall.Syscall(syscall.SYS_CLOCK_GETTIME, 1, uintptr(unsafe.Pointer(&now)), 0)
	return now.Nano()
}

func tally(template, trace, stopFile string) {
	file := must(os.OpenFile(trace, os.O_WRONLY|os.O_APPEND, 0))
	random := rand.New(rand.NewSource(monotonicTime()))
	for _, err := os.Stat(stopFile); err != nil; _, err = os.Stat(stopFile) {
		key, start := fmt.Sprint(template, 1+random.Intn(4)), monotonicTime()
		if answer, err := ask(key); err == nil && answer != "" {
			fmt.Fprintln(file, key, start, monotonicTime(), answer)
		}
		time.Sleep(time.Duration(random.Intn(400)) * time.Millisecond)
	}
}

func effects(name, trace, stopFile string) {
	file := must(os.OpenFile(trace, os.O_WRONLY|os.O_APPEND, 0))
	for _, err := os.Stat(stopFile); err != nil; _, err = os.Stat(stopFile) {
		effect, outcome := fmt.Sprint(name, "-", monotonicTime()), "ok"
		_, err := client.Enqueue(ctx, "effects", holdfast.TaskRequest{Arguments: []string{effect}})
		if errors.Is(err, holdfast.ErrOutcomeUnknown) {
			outcome = "unknown"
		} else if err != nil {
			outcome = "refused"
		}
		fmt.Fprintln(file, effect, outcome)
		time.Sleep(200 * time.Millisecond)
	}
}

func job() {
	run, _ := holdfast.CurrentJob()
	check(run.NotifyReady())
	check(run.NotifyAlive())
	own := holdfast.Location{Host: run.Host, PID: os.Getpid(), Token: run.Token}
	for found, _ := client.Whereis(ctx, run.Key); found != own; found, _ = client.Whereis(ctx, run.Key) {
		time.Sleep(50 * time.Millisecond)
	}
	fmt.Println("found", run.Token)
}

func repeat(verb string, rounds int, value []byte) {
	for ; rounds > 0; rounds-- {
		switch verb {
		case "put":
			must(client.Put(ctx, "app", "repeated", value))
		case "get":
			must(client.Get(ctx, "app", "repeated"))
		default:
			check(must(client.Lock(ctx, "repeated")).Unlock())
		}
	}
}

func main() {
	election := client.Election("app", "leader")
	switch words := os.Args[2:]; os.Args[1] {
	case "count":
		count(words[0], words[1])
	case "hold":
		hold(words[0], words[1], words[2], strings.Join(words[3:], ""))
	case "values":
		values()
	case "basics":
		must(client.Put(ctx, "app", "b/1", nil))
		must(client.Put(ctx, "app", "b/2", nil, holdfast.WhileAlive()))
		fmt.Println(strings.Join(must(client.List(ctx, "app", "b/")), " "))
		fmt.Println(must(client.NextNumber(ctx, "orders")), must(client.NextNumber(ctx, "orders")))
	case "states":
		check(client.Watch(ctx, "app", "s/", show, holdfast.OnState(func(isCurrent bool) {
			fmt.Println(map[bool]string{true: "current", false: "stale"}[isCurrent])
		})))
	case "watch":
		check(client.Watch(ctx, "app", "w/", show))
	case "lead":
		term := must(election.Campaign(ctx, []byte("starting")))
		must(client.Put(ctx, "app", "leader", []byte(words[0]), holdfast.WithFence(term.Token())))
		work(term.Context(), term.Token(), words[1])
		check(term.Resign())
	case "observe":
		check(election.Observe(ctx, func(entry *holdfast.Entry) { show("leader", entry) }))
	case "task":
		task(words[0])
	case "run":
		run(words[0], words[1], words[2], words[3])
	case "connect":
		fmt.Println("answer", must(ask(words[0])))
	case "tally":
		tally(words[0], words[1], words[2])
	case "effects":
		effects(words[0], words[1], words[2])
	case "remove":
		if must(client.Stop(ctx, words[0])) && must(client.DeleteJob(ctx, words[0])) {
			fmt.Println("removed")
		}
	case "repeat":
		repeat(words[0], must(strconv.Atoi(words[1])), bytes.Repeat([]byte("v"), must(strconv.Atoi(words[2]))))
	case "job":
		job()
	}
	end()
}
