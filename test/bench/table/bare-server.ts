// SPDX-License-Identifier: Apache-2.0
// The floor of Node.js: a server that accepts every CONNECT, and hands each chunk with a PUBLISH to the last subscriber unread. No broker on Node.js costs less.
//
//   node bare-server.js PORT [CERTIFICATE KEY]
import { readFileSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'

const [port, cert, key] = process.argv.slice(2)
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
