package main

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

const cart, sales = "/buckets/carts/keys/alice", "/buckets/shop/counters/sales"

type shop struct {
	mistake string
	added   []string
	sold    int
}

func (s *shop) add(id, node string) error {
	siblings, context, err := send("GET", node+cart, "", http.Header{"Accept": {"multipart/mixed, */*;q=0.5"}})
	if err != nil {
		return err
	} else if s.mistake == "first-sibling" {
		siblings = regexp.MustCompile(`\[.*]`).FindString(siblings)
	}
	items := "[" + id + "]"
	for _, item := range regexp.MustCompile(`\[\d+]`).FindAllString(siblings, -1) {
		items = strings.Replace(items, item, "", 1) + item
	}
	if _, _, err = send("PUT", node+cart, items, http.Header{"X-Riak-Vclock": strings.Fields(context)}); err == nil {
		s.added = append(s.added, "["+id+"]")
	}
	return err
}

func (s *shop) sell(id, node string) (err error) {
	s.sold++
	header := http.Header{}
	if s.mistake != "retry" {
		header.Set("X-Cartwheel-Request-Id", fmt.Sprintf("%032s", id))
	}
	if _, _, err = send("POST", node+sales, "1", header); err != nil {
		_, _, err = send("POST", node+sales, "1", header)
	}
	return err
}

func (s *shop) check(_, node string) error {
	siblings, _, err := send("GET", node+cart, "", http.Header{"Accept": {"multipart/mixed, */*;q=0.5"}})
	for _, item := range s.added {
		if !strings.Contains(must(siblings, err), item) {
			panic("an item is lost")
		}
	}
	text, _, err := send("GET", node+sales, "", http.Header{})
	if count, _ := strconv.Atoi(text); count > s.sold {
		panic("a sale counts twice")
	}
	return err
}
