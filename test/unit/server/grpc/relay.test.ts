// SPDX-License-Identifier: Apache-2.0
// Node 1 reaches node 2 through a gate; nodes 3 and 4 reach both directly.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { describe, it, type TestContext } from 'node:test'
import type { PlatformError } from '#base/error'
import type { UnaryHandler } from '#contract/client/cluster/rpc'
import type { ClusterProtection } from '#server'
import { Authority, withoutOpenssl } from '../../../cluster/certificates.ts'
import { eventually } from '../../../cluster/eventually.ts'
import { temporaryDirectory } from '../../../cluster/server-process.ts'
import { TcpGate } from '../../../cluster/tcp-gate.ts'
import { GrpcTestNode, OPEN, pair } from './grpc-test-node.ts'

const CALL_MS = 30_000

async function startCut(context: TestContext, protectionOf: (node: number) => ClusterProtection = () => OPEN) {
  const start = (nodeId: number): Promise<GrpcTestNode> => GrpcTestNode.start(context, { nodeId, protection: protectionOf(nodeId) })
  const [one, two, ...others] = await Promise.all([start(1), start(2), start(3), start(4)])
  const echo: UnaryHandler = async (request, { nodeId }) => Buffer.concat([Buffer.of(nodeId), request])
  two.server.register('Test', { unary: new Map([['echo', echo]]), serverStream: new Map() })
  const gate = await TcpGate.open(context, two.port)
  one.knows({ nodeId: 2, address: `127.0.0.1:${gate.port}` }, ...others)
  for (const node of [two, ...others]) node.knows(one, two, ...others)
  const delivers = (words: string): Promise<void> =>
    eventually(() => {
      one.send(2, words)
      assert.equal(two.frames.find(({ frame }) => frame.toString() === words)?.from, 1)
    })
  await delivers('before the cut')
  gate.close()
  await delivers('after the cut')
  return { one, two, others, gate, delivers }
}

describe('a relay', { concurrency: true }, () => {
  it('forwards calls larger than all its buffers, and is dropped once the direct link recovers', async (context) => {
    const { one, two, gate, delivers } = await startCut(context)
    assert.deepEqual([[...one.relays().keys()], two.relays().size], [[2], 0])
    const call = async (at: number): Promise<void> => {
      const request = Buffer.alloc(3 * 1024 * 1024, `request ${at}`)
      assert.ok((await one.client.unary(2, 'Test/echo', request, CALL_MS)).equals(Buffer.concat([Buffer.of(1), request])))
    }
    await Promise.all([1, 2, 3, 4, 5].map(call))
    gate.reopen()
    await eventually(() => assert.equal(one.relays().size, 0))
    await delivers('after the repair')
    assert.deepEqual(one.gone, [])
  })

  it('is replaced when it stops, and given up when the target stops', async (context) => {
    const { one, two, others, delivers } = await startCut(context)
    const relay = others.find(({ nodeId }) => nodeId === one.relays().get(2))
    await relay?.stop()
    await delivers('through the other relay')
    assert.deepEqual([...one.relays()], [[2, others.find((node) => node !== relay)?.nodeId]])
    await two.stop()
    await eventually(() => assert.equal(one.relays().size, 0))
  })

  it('passes TLS through, so that the target sees the certificate of the caller', { skip: withoutOpenssl }, async (context) => {
    const authority = new Authority(temporaryDirectory(context))
    const pem = (path: string) => ({ path, bytes: readFileSync(path) })
    const { one } = await startCut(context, (node) => {
      const { cert, key } = authority.issue(`node-${node}`, { names: `DNS:node-${node}` })
      return { secret: '', tls: { cert: pem(cert), key: pem(key), ca: pem(authority.cert) } }
    })
    assert.deepEqual(await one.client.unary(2, 'Test/echo', Buffer.of(7), CALL_MS), Buffer.of(1, 7))
  })

  it('refuses an unknown or malformed target', async (context) => {
    const [one] = await pair(context)
    const refusalOf = (target: Buffer): Promise<PlatformError | undefined> =>
      new Promise((onEnd) => one.client.duplex(2, 'Relay/tunnel', { onMessage: () => {}, onDrain: () => {}, onEnd }).write(target))
    assert.match(String(await refusalOf(Buffer.of(0, 0, 0, 9))), /no address for node 9/)
    assert.match(String(await refusalOf(Buffer.of(9, 9))), /has 2 bytes/)
  })
})
