// SPDX-License-Identifier: Apache-2.0
// An independent QUIC client on quic-go. It relays each local TCP connection over QUIC, so that any MQTT client can drive it.
// It prints its TCP port, and then a line for each handshake and error.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	quic "github.com/lucas-clemente/quic-go"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	server := flag.String("server", "", "address of the broker")
	ca := flag.String("ca", "", "CA of the broker's certificate")
	cert := flag.String("cert", "", "client certificate")
	key := flag.String("key", "", "its private key")
	alpn := flag.String("alpn", "mqtt", "application protocol")
	streams := flag.Bool("streams", false, "relay all TCP connections as streams of one QUIC connection")
	tcp := flag.Bool("tcp", false, "relay over TLS on TCP instead, as the benchmark's baseline")
	flag.Parse()

	config := &tls.Config{RootCAs: x509.NewCertPool(), NextProtos: []string{*alpn}, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(*ca)))
	if *cert != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(*cert, *key))}
	}
	// Uses 0-RTT if the server allows it.
	dial := func() (quic.EarlyConnection, error) {
		options := &quic.Config{ConnectionIDLength: 8, HandshakeIdleTimeout: time.Minute, MaxIdleTimeout: time.Hour}
		return quic.DialAddrEarly(*server, config, options)
	}
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println("port", listener.Addr().(*net.TCPAddr).Port)

	// Go 1.19.8 cannot resume a session after a HelloRetryRequest, which the server's OpenSSL configuration may cause.
	config.SessionTicketsDisabled = *tcp
	for *tcp {
		go relay(must(listener.Accept()), must(tls.Dial("tcp", *server, config)))
	}
	if *streams {
		connection := must(dial())
		for {
			socket := must(listener.Accept())
			go relay(socket, must(connection.OpenStreamSync(context.Background())))
		}
	}
	for {
		socket := must(listener.Accept())
		go func() {
			defer socket.Close()
			connection, err := dial()
			if failed(err) {
				return
			}
			defer connection.CloseWithError(0, "")
			stream, err := connection.OpenStream()
			if failed(err) {
				return
			}
			state := connection.ConnectionState().TLS
			fmt.Printf("server=%s resumed=%t early=%t\n", state.PeerCertificates[0].Subject.CommonName, state.DidResume, state.Used0RTT)
			relay(socket, stream)
		}()
	}
}

func relay(socket net.Conn, stream io.ReadWriteCloser) {
	defer socket.Close()
	go func() {
		io.Copy(stream, socket)
		stream.Close()
	}()
	_, err := io.Copy(socket, stream)
	failed(err)
}

func failed(err error) bool {
	if err != nil {
		fmt.Println("error", err)
	}
	return err != nil
}
