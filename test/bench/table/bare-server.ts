// SPDX-License-Identifier: Apache-2.0
// The floor of Node.js: a server that accepts every CONNECT, and hands each chunk with a PUBLISH to the last subscriber unread. No broker on Node.js costs less.
// A message of QoS 1 whose topic does not begin with the letter m (for memory) is first appended to a file and synced, in the cheapest way: on the loop.
//
//   node bare-server.js PORT FILE [CERTIFICATE KEY]
import { fdatasyncSync, openSync, readFileSync, writeSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'

const [port, file = '', cert, key] = process.argv.slice(2)
const log = openSync(file, 'w')
const TYPE = { connect: 1, publish: 3, subscribe: 8 } as const
const CONNACK = Buffer.from([0x20, 2, 0, 0])
const SUBACK = Buffer.from([0x90, 3, 0, 1, 0])
let subscriber: Socket | undefined

function onData(this: Socket, chunk: Buffer): void {
  const head = chunk[0] as number
  if (head >> 4 === TYPE.connect) this.write(CONNACK)
  else if (head >> 4 === TYPE.subscribe) {
    subscriber = this
    this.write(SUBACK)
  } else if (head >> 4 === TYPE.publish) {
    if ((head & 6) !== 0 && chunk[4] !== 'm'.charCodeAt(0)) {
      writeSync(log, chunk)
      fdatasyncSync(log)
    }
    subscriber?.write(chunk)
    // Of a packet that is shorter than 128 bytes.
    const packetIdAt = 4 + chunk.readUInt16BE(2)
    if ((head & 6) !== 0) this.write(Buffer.from([0x40, 2, chunk[packetIdAt] as number, chunk[packetIdAt + 1] as number]))
  }
}

const ignore = (): void => undefined
const serve = (socket: Socket): void => void socket.on('data', onData).on('error', ignore)
const server =
  cert === undefined || key === undefined
    ? createServer({ noDelay: true }, serve)
    : createTlsServer({ noDelay: true, cert: readFileSync(cert), key: readFileSync(key) }, serve)
server.listen(Number(port), '127.0.0.1')
