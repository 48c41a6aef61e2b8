// SPDX-License-Identifier: Apache-2.0
// The Node.js baseline: a server that accepts every CONNECT, and hands each chunk of a publisher unread to the one subscriber of its first
// topic. It reads and writes sockets as RobustMQ does. A chunk of QoS 1 whose topic does not begin with the letter m (for memory) is first
// appended to a file, which the thread pool syncs. Packets are shorter than 128 bytes.
//
//   node bare-server.js PORT FILE [CERTIFICATE KEY]
import { fdatasync, openSync, readFileSync, writeSync } from 'node:fs'
import { createServer, type Socket } from 'node:net'
import { createServer as createTlsServer } from 'node:tls'
import { descriptorOf, writeAtOnce } from '../../../src/runtime/socket/socket-descriptor.ts'
import { readShared, sharedReader } from '../../../src/runtime/socket/socket-input.ts'

interface Client extends Socket {
  descriptor: number
  subscriber?: Client | undefined
}

const [port, file = '', cert, key] = process.argv.slice(2)
const log = openSync(file, 'w')
const TYPE = { connect: 1, publish: 3, subscribe: 8 } as const
const CONNACK = Buffer.from([0x20, 2, 0, 0])
const SUBACK = Buffer.from([0x90, 3, 0, 1, 0])
const MEMORY = 'm'.charCodeAt(0)
const subscribers = new Map<string, Client>()

const textAt = (chunk: Buffer, at: number): string => chunk.toString('latin1', at + 2, at + 2 + chunk.readUInt16BE(at))

function send(client: Client | undefined, bytes: Buffer): void {
  if (client === undefined || !client.writable) return
  const taken = client.writableLength === 0 ? writeAtOnce(client.descriptor, bytes) : 0
  if (taken < bytes.length) client.write(Buffer.from(bytes.subarray(taken)))
}

function deliver(publisher: Client, chunk: Buffer): void {
  send(publisher.subscriber, chunk)
  if (((chunk[0] as number) & 6) === 0) return
  const packetIdAt = 4 + (chunk[3] as number)
  send(publisher, Buffer.from([0x40, 2, chunk[packetIdAt] as number, chunk[packetIdAt + 1] as number]))
}

function onData(this: Socket, chunk: Buffer): void {
  const client = this as Client
  const head = chunk[0] as number
  if (head >> 4 === TYPE.connect) send(client, CONNACK)
  else if (head >> 4 === TYPE.subscribe) {
    subscribers.set(textAt(chunk, 4), client)
    send(client, SUBACK)
  } else if (head >> 4 === TYPE.publish) {
    client.subscriber ??= subscribers.get(textAt(chunk, 2))
    if ((head & 6) === 0 || chunk[4] === MEMORY) deliver(client, chunk)
    else {
      const kept = Buffer.from(chunk)
      writeSync(log, kept)
      fdatasync(log, () => deliver(client, kept))
    }
  }
}

const onSharedData = sharedReader(onData)
const ignore = (): void => undefined

function serve(socket: Socket): void {
  ;(socket as Client).descriptor = descriptorOf(socket)
  socket.on('data', onData).on('error', ignore)
  if (cert === undefined) readShared(socket, onSharedData)
}

const server =
  cert === undefined || key === undefined
    ? createServer({ noDelay: true }, serve)
    : createTlsServer({ noDelay: true, cert: readFileSync(cert), key: readFileSync(key) }, serve)
server.listen(Number(port), '127.0.0.1')
