// SPDX-License-Identifier: Apache-2.0
// The Node.js baseline of a cluster: one of three relays that sync every message on a quorum before they deliver it. Node 0 leads for
// ever, and must start first.
//
//   node bare-replica.js PORT FILE NODE LEADER_PORT
//
//   frame := kind u8 | length u8 | body
//   body  := origin node u8 | PUBLISH packet        proposed by a follower, or replicated by the leader
//          | count u32                              the entries that a follower has synced, or the leader has committed
import { connect, createServer, type Socket } from 'node:net'
import { acknowledge, type Client, openLog, send, serveMqtt, subscriberOf } from './bare-mqtt.ts'

const [port, file = '', nodeText, leaderPort] = process.argv.slice(2)
const node = Number(nodeText)
const KIND = { entry: 0, count: 1 } as const
/** The followers, or the leader. */
const peers: Socket[] = []
const uncommitted: Buffer[] = []
/** The publishers of this node's uncommitted entries, in order. */
const publishers: Client[] = []
const counts = { committed: 0, syncedHere: 0, syncedElsewhere: 0 }

function broadcast(kind: number, body: Buffer): void {
  const frame = Buffer.concat([Buffer.of(kind, body.length), body])
  for (const peer of peers) {
    if (peer.writableCorked === 0) {
      peer.cork()
      setImmediate(() => peer.uncork())
    }
    peer.write(frame)
  }
}

function broadcastCount(count: number): void {
  const body = Buffer.alloc(4)
  body.writeUInt32BE(count)
  broadcast(KIND.count, body)
}

function commit(count: number): void {
  if (count <= counts.committed) return
  if (node === 0) broadcastCount(count)
  for (const entry of uncommitted.splice(0, count - counts.committed)) {
    const packet = entry.subarray(1)
    send(subscriberOf(packet), packet)
    if (entry[0] === node) acknowledge(publishers.shift(), packet)
  }
  counts.committed = count
}

const append = openLog(file, (count) => {
  counts.syncedHere = count
  if (node === 0) commit(Math.min(count, counts.syncedElsewhere))
  else broadcastCount(count)
})

function onEntry(entry: Buffer): void {
  if (node === 0) broadcast(KIND.entry, entry)
  uncommitted.push(entry)
  append(entry)
}

function onCount(count: number): void {
  counts.syncedElsewhere = Math.max(counts.syncedElsewhere, count)
  commit(node === 0 ? Math.min(counts.syncedHere, counts.syncedElsewhere) : count)
}

function addPeer(peer: Socket): void {
  let rest: Buffer = Buffer.alloc(0)
  peer.on('error', () => {})
  peer.on('data', (chunk: Buffer) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    for (let end = 2 + (rest[1] ?? 0); end <= rest.length; end = 2 + (rest[1] ?? 0)) {
      if (rest[0] === KIND.entry) onEntry(rest.subarray(2, end))
      else onCount(rest.readUInt32BE(2))
      rest = rest.subarray(end)
    }
  })
  peers.push(peer)
}

if (node === 0) createServer({ noDelay: true }, addPeer).listen(Number(leaderPort), '127.0.0.1')
else addPeer(connect({ port: Number(leaderPort), host: '127.0.0.1', noDelay: true }))

const serve = serveMqtt((publisher, packet) => {
  const entry = Buffer.concat([Buffer.of(node), packet])
  publishers.push(publisher)
  if (node === 0) onEntry(entry)
  else broadcast(KIND.entry, entry)
})
createServer({ noDelay: true }, serve).listen(Number(port), '127.0.0.1')
