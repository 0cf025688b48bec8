package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// share works in a share group. It renews the locks of each poll before it acknowledges the records.
func share() {
	// The client reports failed acknowledgements only to this callback.
	onResults := kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { must(0, results.Error()) })
	client := must(kgo.NewClient(withSecurity(servers, kgo.ConsumeTopics(topic), kgo.ShareGroup(topic), onResults)...))
	defer client.Close()
	for left := must(strconv.Atoi(os.Args[4])); left > 0; {
		fetches := client.PollFetches(ctx)
		must(0, fetches.Err())
		client.MarkAcks(kgo.AckRenew)
		must(0, client.FlushAcks(ctx))
		fetches.EachRecord(func(record *kgo.Record) {
			value := string(record.Value)
			fmt.Println(value, record.DeliveryCount())
			switch {
			case strings.HasSuffix(value, "1") && record.DeliveryCount() == 1:
				record.Ack(kgo.AckRelease)
			case strings.HasSuffix(value, "2"):
				record.Ack(kgo.AckReject)
			default:
				record.Ack(kgo.AckAccept)
			}
			left--
		})
		must(0, client.FlushAcks(ctx))
	}
}
