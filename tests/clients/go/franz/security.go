package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// withSecurity adds the options for TLS and SASL if CLIENT_SETTINGS is set.
func withSecurity(options ...kgo.Opt) []kgo.Opt {
	text, isSet := os.LookupEnv("CLIENT_SETTINGS")
	if !isSet {
		return options
	}
	var settings struct{ Authority, Mechanism, User, Password, Token string }
	must(0, json.Unmarshal([]byte(text), &settings))
	authorities := x509.NewCertPool()
	expect(authorities.AppendCertsFromPEM([]byte(settings.Authority)), settings.Authority)
	password := scram.Auth{User: settings.User, Pass: settings.Password}
	mechanism, isKnown := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: settings.User, Pass: settings.Password}.AsMechanism(),
		"SCRAM-SHA-256": password.AsSha256Mechanism(),
		"SCRAM-SHA-512": password.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: settings.Token}.AsMechanism(),
	}[settings.Mechanism]
	expect(isKnown, settings.Mechanism)
	return append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: authorities}), kgo.SASL(mechanism))
}
