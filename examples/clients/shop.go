// Commits one transaction to the broker that docs/guide/securing.md sets up.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	ca, err := os.ReadFile("data/certs/ca.crt")
	must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	client, err := kgo.NewClient(
		kgo.SeedBrokers("localhost:9092"),
		kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(scram.Auth{User: "shop", Pass: "shop-secret"}.AsSha512Mechanism()),
		kgo.TransactionalID("shop-1"),
	)
	must(err)
	defer client.Close()
	ctx := context.Background()
	must(client.BeginTransaction())
	must(client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("from franz-go")}).FirstErr())
	must(client.EndTransaction(ctx, kgo.TryCommit))
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
