package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// trust is the TLS configuration of a secure run, and nil in a plaintext run.
var trust = func() *tls.Config {
	file := os.Getenv("TLS_CA")
	if file == "" {
		return nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		panic(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	return &tls.Config{RootCAs: roots}
}()

func dial(ctx context.Context, kind, address string) (net.Conn, error) {
	if trust == nil {
		return new(net.Dialer).DialContext(ctx, kind, address)
	}
	return (&tls.Dialer{Config: trust}).DialContext(ctx, kind, address)
}

func credentials() kgo.Opt {
	if trust == nil {
		return kgo.SASL()
	}
	return kgo.SASL(scram.Auth{User: os.Getenv("SASL_USER"), Pass: os.Getenv("SASL_PASSWORD")}.AsSha512Mechanism())
}

// saslReads is how many reads authentication adds to a connection: a length and a body for each of three answers.
func saslReads() int64 {
	if trust == nil {
		return 0
	}
	return 6
}
