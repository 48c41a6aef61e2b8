// SPDX-License-Identifier: Apache-2.0
// The Node.js baseline: a server that hands each message of a publisher to the one subscriber of its first topic. A QoS 1 message whose
// topic does not begin with the letter m (for memory) is first synced to a file.
//
//   node bare-server.js PORT FILE [CERTIFICATE KEY]
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { acknowledge, type Client, hasQos, openLog, send, serveMqtt, subscriberOf } from './bare-mqtt.ts'

const [port, file = '', cert, key] = process.argv.slice(2)
const MEMORY = 'm'.charCodeAt(0)
const unsynced: (readonly [publisher: Client, packet: Buffer])[] = []
let delivered = 0

function deliver(publisher: Client, packet: Buffer): void {
  publisher.subscriber ??= subscriberOf(packet)
  send(publisher.subscriber, packet)
  acknowledge(publisher, packet)
}

const append = openLog(file, (count) => {
  for (const [publisher, packet] of unsynced.splice(0, count - delivered)) deliver(publisher, packet)
  delivered = count
})

const serve = serveMqtt((publisher, packet) => {
  if (hasQos(packet) && packet[4] !== MEMORY) {
    const kept = Buffer.from(packet)
    unsynced.push([publisher, kept])
    append(kept)
  } else deliver(publisher, packet)
}, cert !== undefined)

const server =
  cert === undefined || key === undefined
    ? createServer({ noDelay: true }, serve)
    : createTlsServer({ noDelay: true, cert: readFileSync(cert), key: readFileSync(key) }, serve)
server.listen(Number(port), '127.0.0.1')
