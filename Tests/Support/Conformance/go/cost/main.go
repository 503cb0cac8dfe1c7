// Compares an uncontended lock through the Go client with its two bare requests.
package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"regexp"
	"sort"
	"time"

	"holdfast"
)

const rounds = 500

var lockID = regexp.MustCompile(`"id":"(\w+)"`)

func must[Value any](value Value, err error) Value {
	if err != nil {
		panic(err)
	}
	return value
}

func request(text string) (net.Conn, string) {
	connection := must(net.Dial("unix", os.Getenv("HOLDFAST_SOCKET")))
	must(fmt.Fprint(connection, text))
	return connection, must(bufio.NewReader(connection).ReadString('}'))
}

func bare() {
	held, grant := request("POST /v1/locks/cost HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
	release, _ := request("DELETE /v1/locks/cost?id=" + lockID.FindStringSubmatch(grant)[1] + " HTTP/1.0\r\n\r\n")
	release.Close()
	held.Close()
}

func main() {
	client := holdfast.NewClient("")
	library := func() { must(0, must(client.Lock(context.Background(), "cost")).Unlock()) }
	var times [2][]float64
	for round := 0; round < rounds; round++ {
		for index, operation := range []func(){bare, library} {
			start := time.Now()
			operation()
			times[index] = append(times[index], time.Since(start).Seconds()*1000)
		}
	}
	sort.Float64s(times[0])
	sort.Float64s(times[1])
	floor, cost := times[0][rounds/2], times[1][rounds/2]
	fmt.Printf("Go: %.2f ms, bare requests: %.2f ms, ratio %.2f\n", cost, floor, cost/floor)
	if cost > 2*floor {
		os.Exit(1)
	}
}
