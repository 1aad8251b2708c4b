// A client for glyn-node that needs no package. With the bank of the example: go run bank.go http://127.0.0.1:8080
package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"
)

type object = map[string]any

var errAgain = errors.New("another attempt may have an answer")

// ask returns 200 and 422, which is an answer, too: the aggregate has rejected the command.
func ask(method, address string, body object, lastID string) (*http.Response, error) {
	sent, _ := json.Marshal(body)
	request, err := http.NewRequest(method, address, bytes.NewReader(sent))
	if err != nil {
		return nil, err
	}
	request.Header.Set("content-type", "application/json")
	if lastID != "" {
		request.Header.Set("last-event-id", lastID)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errAgain, err)
	} else if response.StatusCode == 200 || response.StatusCode == 422 {
		return response, nil
	}
	defer response.Body.Close()
	answer := map[string]object{}
	if json.NewDecoder(response.Body).Decode(&answer) != nil || answer["error"]["retryable"] == true {
		return nil, fmt.Errorf("%w: HTTP %d", errAgain, response.StatusCode)
	}
	return nil, fmt.Errorf("%v: %v", answer["error"]["code"], answer["error"]["message"])
}

// execute sends a command to an aggregate ("type/id", percent-encoded) until it has an answer. It takes effect once, however often it is sent.
func execute(node, aggregate, command string, data object) (outcome object, err error) {
	random := make([]byte, 16)
	rand.Read(random)
	body := object{"command": command, "data": data, "commandId": fmt.Sprintf("%x", random), "retry": false}
	for until := time.Now().Add(time.Minute); ; time.Sleep(time.Second / 2) {
		response, err := ask("POST", node+"/v1/aggregates/"+aggregate+"/commands", body, "")
		if err == nil {
			err = json.NewDecoder(response.Body).Decode(&outcome)
			response.Body.Close()
		} else if !errors.Is(err, errAgain) {
			return nil, err
		}
		if err == nil || time.Now().After(until) {
			return outcome, err
		}
		body["retry"] = true // an earlier attempt may still be on its way
	}
}

// events handles each event, for ever or until the end. Store the id when it is handled, and go on from there.
func events(node string, options url.Values, lastID string, handle func(id string, event object)) error {
	options.Set("history", options.Get("history"))
	for ; ; time.Sleep(time.Second) { // the connection was lost: nothing is missed, and nothing comes twice
		response, err := ask("GET", node+"/v1/events?"+options.Encode(), nil, lastID)
		if errors.Is(err, errAgain) {
			continue
		} else if err != nil {
			return err
		}
		lines, message := bufio.NewReader(response.Body), map[string]string{"id": lastID}
		for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
			if name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": "); name != "" {
				message[name] = value
				continue
			}
			event := object{}
			if message["event"] == "end" {
				return response.Body.Close()
			}
			lastID = message["id"]
			if ready := (struct{ History string }{}); message["event"] == "ready" && json.Unmarshal([]byte(message["data"]), &ready) == nil {
				options.Set("history", ready.History) // with it, a stream is refused if a restore has lost its events
			}
			if message["event"] == "" && json.Unmarshal([]byte(message["data"]), &event) == nil {
				handle(lastID, event)
			}
			message = map[string]string{"id": lastID}
		}
		response.Body.Close()
	}
}

func main() {
	fmt.Println(execute(os.Args[1], "bank_account/acc-3", "OpenAccount", object{}))
	one := url.Values{"until": {"now"}, "aggregateType": {"bank_account"}, "aggregateId": {"acc-3"}}
	fmt.Println(events(os.Args[1], one, "", func(_ string, event object) { fmt.Println(event["type"]) }))
}
