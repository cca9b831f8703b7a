// cartwheel fuzz -- go run main.go shop.go [first-sibling | retry]
package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// send returns the body and the context of the response.
func send(method, url, body string, header http.Header) (text, context string, err error) {
	request := must(http.NewRequest(method, url, strings.NewReader(body)))
	request.Header = header
	header.Set("Content-Type", "text/plain")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", "", err
	}
	defer response.Body.Close()
	if response.StatusCode >= 500 {
		err = fmt.Errorf("status %d", response.StatusCode)
	}
	return string(must(io.ReadAll(response.Body))), response.Header.Get("X-Riak-Vclock"), err
}

func run(control io.Writer, visit func(id, node string) error, id, port string) {
	defer func() {
		if failure := recover(); failure != nil {
			fmt.Fprintln(control, "fail", id, failure)
		}
	}()
	if err := visit(id, "http://127.0.0.1:"+port); err != nil {
		fmt.Fprintln(control, "error", id, err)
	} else {
		fmt.Fprintln(control, "ok", id)
	}
}

func main() {
	control := must(net.Dial("tcp", "127.0.0.1:"+os.Getenv("CARTWHEEL_FUZZ_PORT")))
	fmt.Fprintln(control, "version 2\nvisits add sell check")
	var visits map[string]func(id, node string) error
	for lines := bufio.NewScanner(control); lines.Scan(); {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "reset":
			s := &shop{mistake: strings.Join(os.Args[1:], "")}
			visits = map[string]func(id, node string) error{"add": s.add, "sell": s.sell, "check": s.check}
		case "visit":
			go run(control, visits[words[2]], words[1], words[5])
		}
	}
}
