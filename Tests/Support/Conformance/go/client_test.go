package main

import (
	"context"
	"errors"
	"os/exec"
	"testing"
	"time"

	"holdfast"
)

func TestLeaderInTestCluster(t *testing.T) {
	client := holdfast.StartTestCluster(t)
	election := client.Election("app", "leader")
	watch, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	leaders, ended := make(chan *holdfast.Entry, 8), make(chan error)
	go func() {
		err := election.Observe(watch, func(entry *holdfast.Entry) { leaders <- entry })
		close(leaders)
		ended <- err
	}()
	if leader := <-leaders; leader != nil {
		t.Fatal("a leader before the election:", leader)
	}
	term := must(election.Campaign(watch, []byte("me"), holdfast.NotifyOnLost()))
	if leader := <-leaders; leader == nil || string(leader.Value) != "me" {
		t.Fatal("another leader:", leader)
	}
	check(term.Resign())
	if _, err := client.Put(ctx, "app", "leader", nil, holdfast.WithFence(term.Token())); !errors.Is(err, holdfast.ErrConflict) {
		t.Fatal("a write after the resignation:", err)
	}
	if cancel(); !errors.Is(<-ended, context.Canceled) {
		t.Fatal("the watch did not end with its context")
	}
}

func TestClusterHidesProduction(t *testing.T) {
	t.Setenv("HOLDFAST_ADDRESS", "ssh://127.0.0.1:1")
	client := holdfast.StartTestCluster(t)
	check(exec.Command("holdfast", "kv", "put", "k", "v", "--bucket", "app").Run())
	must(client.Get(ctx, "app", "k"))
}
