package kgo

import (
	"context"
	"crypto/tls"
	"net"
)

// overSASLSSL replaces the suite's TLS option, which does not authenticate and conflicts with a test's own dialer.
func overSASLSSL() Opt {
	return clientOpt{func(cfg *cfg) {
		cfg.sasls = append(cfg.sasls, saslScram)
		dial := cfg.dialFn
		if dial == nil {
			cfg.dialTLS = testCert
			return
		}
		cfg.dialFn = func(ctx context.Context, kind, address string) (net.Conn, error) {
			conn, err := dial(ctx, kind, address)
			if err != nil {
				return nil, err
			}
			config := testCert.Clone()
			config.ServerName, _, err = net.SplitHostPort(address)
			return tls.Client(conn, config), err
		}
	}}
}
