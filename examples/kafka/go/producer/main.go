// producer TOPIC stores each line of the standard input once. By default, the client is idempotent and retries.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"log"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	servers := strings.Split(cmp.Or(os.Getenv("BOOTSTRAP_SERVERS"), "localhost:9092"), ",")
	client, err := kgo.NewClient(kgo.SeedBrokers(servers...), kgo.DefaultProduceTopic(os.Args[1]))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, input := context.Background(), bufio.NewScanner(os.Stdin)
	for input.Scan() {
		client.Produce(ctx, kgo.StringRecord(input.Text()), func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatal(err)
			}
		})
	}
	if err := errors.Join(input.Err(), client.Flush(ctx)); err != nil {
		log.Fatal(err)
	}
}
