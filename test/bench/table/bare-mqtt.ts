// SPDX-License-Identifier: Apache-2.0
// What the two Node.js baselines share: just enough MQTT for the load generator, whose packets are shorter than 128 bytes, and a file with
// group commit. Sockets are read and written as RobustMQ does.
import { fdatasync, openSync, writeSync } from 'node:fs'
import type { Socket } from 'node:net'
import { descriptorOf, writeAtOnce } from '../../../src/runtime/socket/socket-descriptor.ts'
import { readShared, sharedReader } from '../../../src/runtime/socket/socket-input.ts'

export interface Client extends Socket {
  descriptor: number
  /** The subscriber of the first topic that this client published to. */
  subscriber?: Client | undefined
}

const TYPE = { connect: 1, publish: 3, subscribe: 8 } as const
const CONNACK = Buffer.from([0x20, 2, 0, 0])
const SUBACK = Buffer.from([0x90, 3, 0, 1, 0])
const subscribers = new Map<string, Client>()

const textAt = (packet: Buffer, at: number): string => packet.toString('latin1', at + 2, at + 2 + packet.readUInt16BE(at))
const lengthAt = (chunk: Buffer, at: number): number => 2 + (chunk[at + 1] as number)

export const subscriberOf = (publish: Buffer): Client | undefined => subscribers.get(textAt(publish, 2))
export const hasQos = (publish: Buffer): boolean => ((publish[0] as number) & 6) !== 0

export function send(client: Client | undefined, bytes: Buffer): void {
  if (client === undefined || !client.writable) return
  const taken = client.writableLength === 0 ? writeAtOnce(client.descriptor, bytes) : 0
  if (taken < bytes.length) client.write(Buffer.from(bytes.subarray(taken)))
}

export function acknowledge(publisher: Client | undefined, publish: Buffer): void {
  const packetIdAt = 4 + (publish[3] as number)
  if (hasQos(publish)) send(publisher, Buffer.from([0x40, 2, publish[packetIdAt] as number, publish[packetIdAt + 1] as number]))
}

/** Returns a connection listener. The packet that `onPublish` gets is valid only during the call. */
export function serveMqtt(onPublish: (publisher: Client, packet: Buffer) => void, isTls = false): (socket: Socket) => void {
  function onData(this: Socket, chunk: Buffer): void {
    const client = this as Client
    for (let at = 0; at < chunk.length; at += lengthAt(chunk, at)) {
      const packet = lengthAt(chunk, at) === chunk.length ? chunk : chunk.subarray(at, at + lengthAt(chunk, at))
      const type = (packet[0] as number) >> 4
      if (type === TYPE.publish) onPublish(client, packet)
      else if (type === TYPE.connect) send(client, CONNACK)
      else if (type === TYPE.subscribe) {
        subscribers.set(textAt(packet, 4), client)
        send(client, SUBACK)
      }
    }
  }
  const onSharedData = sharedReader(onData)
  return (socket) => {
    ;(socket as Client).descriptor = descriptorOf(socket)
    socket.on('data', onData).on('error', () => {})
    if (!isTls) readShared(socket, onSharedData)
  }
}

/** Returns a function that appends bytes, and calls `onSynced` with the number of appends that are durable. */
export function openLog(file: string, onSynced: (count: number) => void): (bytes: Buffer) => void {
  const log = openSync(file, 'w')
  const waiting: Buffer[] = []
  let appended = 0
  let isSyncing = false
  const sync = (): void => {
    isSyncing = waiting.length > 0
    if (!isSyncing) return
    const count = appended
    writeSync(log, Buffer.concat(waiting.splice(0)))
    fdatasync(log, () => {
      sync()
      onSynced(count)
    })
  }
  return (bytes) => {
    appended++
    waiting.push(bytes)
    if (!isSyncing) sync()
  }
}
