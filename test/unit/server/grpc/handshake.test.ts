// SPDX-License-Identifier: Apache-2.0
// Peer authentication: the node handshake, secrets and certificates (M4, R35).
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, it, type TestContext } from 'node:test'
import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js'
import { VERSION_FLOOR } from '#base/compatibility/releases'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { PemFile } from '#base/port/network'
import type { ClusterProtection, ClusterTls } from '#server'
import { checkClusterTls, createClusterGrpc } from '../../../../src/server/grpc/index.ts'
import { isOutdated } from '../../../../src/server/grpc/trust/peer-registry.ts'
import { encodeHello } from '../../../../src/server/grpc/wire/peer-codec.ts'
import { Authority, withoutOpenssl } from '../../../cluster/certificates.ts'
import { GrpcTestNode, type GrpcTestNodeOptions, OPEN, pair, RememberedPeers, SOCKET_STREAMS } from './grpc-test-node.ts'

const secret = (words: string): ClusterProtection => ({ secret: words, tls: undefined })

/** Has one node call another that refuses it, for checks of the logged reason. */
async function refusedPair(
  context: TestContext,
  first: Partial<GrpcTestNodeOptions>,
  second: Partial<GrpcTestNodeOptions> = {},
): Promise<readonly [GrpcTestNode, GrpcTestNode]> {
  const one = await GrpcTestNode.start(context, { nodeId: 1, ...first })
  const two = await GrpcTestNode.start(context, { nodeId: 2, ...second })
  one.knows({ nodeId: 2, address: two.address })
  one.send(2, 'let me in')
  await one.until(() => one.lines.length + one.crashes.length > 0)
  assert.deepEqual(two.frames, [])
  return [one, two]
}

describe('node handshake', () => {
  it('M4 a node of another cluster is refused, and both logs say what to correct', async (context) => {
    const [one, two] = await refusedPair(context, { clusterName: 'east' }, { clusterName: 'west' })
    assert.match(one.reasons()[0] ?? '', /node 1 .* belongs to cluster "east", node 2 to "west": correct cluster_name/)
    assert.match(two.reasons()[0] ?? '', /cluster_name/)
  })

  it('a connected node is cut off in both directions when the cluster version passes its program', async (context) => {
    const [one, two] = await pair(context, { programVersion: VERSION_FLOOR + 1 }, { programVersion: VERSION_FLOOR })
    one.send(2, 'before')
    two.send(1, 'before')
    await Promise.all([one, two].map((node) => node.until(() => node.frames.length > 0)))
    one.known.clusterVersion = VERSION_FLOOR + 1
    two.send(1, 'after')
    for (const node of [one, two]) await node.until(() => node.reasons().some((reason) => /version .*node 2/.test(reason)))
    one.unreachable.length = 0
    one.send(2, 'after')
    await one.until(() => one.unreachable.length > 0)
    assert.deepEqual([one.words(), two.words()], [['before'], ['before']])
  })

  it('a node that is reached under the id of another is refused', async (context) => {
    const one = await GrpcTestNode.start(context, { nodeId: 1 })
    const two = await GrpcTestNode.start(context, { nodeId: 2 })
    one.knows({ nodeId: 3, address: two.address })
    await one.until(() => one.lines.length + one.crashes.length > 0)
    assert.match(one.reasons()[0] ?? '', /expected node 3 but reached node 2: correct the addresses in meta_addrs/)
  })

  it('a broker that took over the address of a dead one reports no misconfiguration', async (context) => {
    const one = await GrpcTestNode.start(context, { nodeId: 1 })
    const successor = await GrpcTestNode.start(context, { nodeId: 65_538 })
    for (const caller of [one, successor]) {
      caller.knows({ nodeId: 65_537, address: successor.address })
      await caller.until(() => caller.lines.length > 0)
      assert.deepEqual(caller.reasons(), [`cannot reach node 65537: another node now has its last address, ${successor.address}`])
    }
    assert.equal(successor.counts.get('robustmq_grpc_refused_total node') ?? 0, 0)
  })

  it('two nodes of one id refuse each other', async (context) => {
    const one = await GrpcTestNode.start(context, { nodeId: 1 })
    const two = await GrpcTestNode.start(context, { nodeId: 1, diskId: 'another' })
    one.transport.setPeers(new Map([[2, two.address]]))
    await one.until(() => one.lines.length + one.crashes.length > 0)
    assert.match(one.reasons()[0] ?? '', /give each node its own/)
  })

  it('R35 a wiped node under its old id is refused, and ends with a text that says how to replace it', async (context) => {
    const known = new RememberedPeers()
    known.disks.set(1, 'the disk before')
    const [one, two] = await refusedPair(context, { diskId: 'a new disk' }, { known })
    await one.until(() => one.crashes.length > 0)
    assert.match(one.crashes[0]?.message ?? '', /node 2 knows node 1 with another disk/)
    assert.match(one.crashes[0]?.message ?? '', /robustmq ctl cluster rejoin 1 --config FILE/)
    await two.until(() => two.lines.length > 0)
    assert.match(two.reasons()[0] ?? '', /node 2 knows node 1 with another disk, the disk before/)
    assert.equal(known.disks.get(1), 'the disk before')
  })

  it('R35 an outgoing connection to a wiped peer is refused too, without stopping the node that detects it', async (context) => {
    const known = new RememberedPeers()
    known.disks.set(2, 'the disk before')
    const [one, two] = await refusedPair(context, { known }, { diskId: 'a new disk' })
    assert.match(one.reasons()[0] ?? '', /node 1 knows node 2 with another disk/)
    assert.match(two.crashes[0]?.message ?? '', /robustmq ctl cluster rejoin 2/)
    assert.deepEqual(one.crashes, [])
  })

  it('nodes with different group counts refuse each other, and name the key and both values', async (context) => {
    const numbers = (stripes: number) => ({ numbers: new Map([['engine.stripes', stripes]]) })
    const [one, two] = await refusedPair(context, numbers(4), numbers(8))
    const words = /engine.stripes = (8, node 1 has 4|4, node 2 has 8): all nodes of a cluster need the same/
    for (const node of [one, two]) assert.match(node.reasons()[0] ?? '', words)
    assert.deepEqual([one.known.disks.get(2), two.known.disks.get(1), one.crashes], [undefined, undefined, []])
  })

  it('R35 the disks of peers are remembered by both sides', async (context) => {
    const [one, two] = await pair(context)
    one.send(2, 'a word')
    await two.until(() => two.frames.length === 1)
    assert.equal(one.known.disks.get(2), 'disk-2')
    assert.equal(two.known.disks.get(1), 'disk-1')
  })

  it('R55 nodes of different releases connect only if their protocol versions overlap', async (context) => {
    const [one, two] = await pair(context, { protocol: { min: 1, max: 2 } }, { protocol: { min: 2, max: 3 } })
    one.send(2, 'a word')
    two.send(1, 'another')
    await Promise.all([two.until(() => two.frames.length === 1), one.until(() => one.frames.length === 1)])
    for (const node of [one, two]) assert.equal(node.gauges.get('robustmq_grpc_protocol')?.(), 2)
    const three = await GrpcTestNode.start(context, { nodeId: 3, protocol: { min: 3, max: 4 } })
    const advice = /node 1 speaks protocol 1 to 2, node 3 speaks 3 to 4: upgrade the older one/
    three.knows(one)
    await three.until(() => three.lines.length > 0)
    assert.match(three.reasons()[0] ?? '', advice)
    one.knows(three)
    await one.until(() => one.reasons().some((reason) => advice.test(reason)))
    assert.ok((three.counts.get('robustmq_grpc_refused_total protocol') ?? 0) > 0)
    assert.equal(three.known.disks.get(1), undefined)
  })

  it('R55 a node below the version floor is refused as outdated, although it shares no protocol version either', async (context) => {
    const [one, two] = await pair(context, {}, { protocol: { min: 1, max: 3 }, programVersion: VERSION_FLOOR - 1 })
    await assert.rejects(one.client.unary(2, 'Echo/echo', Buffer.alloc(0), 5000), (error) => isPlatformError(error) && isOutdated(error, 2))
    await two.until(() => two.reasons().some((reason) => /node 2 runs a release before/.test(reason)))
  })

  it('the same secret lets nodes talk', async (context) => {
    const [one, two] = await pair(context, { protection: secret('one and the same') }, { protection: secret('one and the same') })
    one.send(2, 'a word')
    await two.until(() => two.frames.length === 1)
  })

  for (const [first, second] of [
    ['right', 'wrong'],
    ['right', ''],
    ['', 'right'],
  ] as const)
    it(`nodes with the secrets "${first}" and "${second}" do not talk, and do not remember each other`, async (context) => {
      const [one, two] = await refusedPair(context, { protection: secret(first) }, { protection: secret(second) })
      assert.match(one.reasons()[0] ?? '', /does not have the secret of the cluster/)
      assert.equal(one.known.disks.get(2), undefined)
      assert.equal(two.known.disks.get(1), undefined)
      assert.deepEqual(one.crashes, [])
    })

  it('a caller that has not proved the secret is not served, whatever identity it claims', async (context) => {
    const two = await GrpcTestNode.start(context, { nodeId: 2, protection: secret('kept') })
    two.server.register('Echo', { unary: new Map([['echo', (request) => Promise.resolve(request)]]), serverStream: new Map() })
    const client = new Client(two.address, credentials.createInsecure())
    context.after(() => client.close())
    const call = (path: string, key: string, value: Buffer): Promise<status | undefined> => {
      const metadata = new Metadata()
      metadata.set(key, value)
      const asIs = (bytes: Buffer): Buffer => bytes
      return new Promise((resolve) =>
        client.makeUnaryRequest(path, asIs, asIs, Buffer.alloc(0), metadata, (error: ServiceError | null) => resolve(error?.code)),
      )
    }
    const hello = encodeHello({
      protocol: { min: 1, max: 1 },
      cluster: 'bench',
      node: 1,
      disk: 'd',
      boot: 1,
      peer: 2,
      nonce: Buffer.alloc(16),
      isOperator: false,
      address: '',
      numbers: new Map(),
      programVersion: 10,
    })
    assert.equal(await call('/robustmq.Echo/echo', 'robustmq-proof-bin', Buffer.alloc(32)), status.UNAUTHENTICATED)
    assert.equal(await call('/robustmq.Peer/Meet', 'robustmq-hello-bin', hello), undefined)
    assert.equal(await call('/robustmq.Peer/Prove', 'robustmq-proof-bin', Buffer.alloc(32)), status.PERMISSION_DENIED)
    assert.equal(await call('/robustmq.Echo/echo', 'robustmq-proof-bin', Buffer.alloc(32)), status.UNAUTHENTICATED)
    assert.equal(await call('/robustmq.Peer/Frames', 'robustmq-proof-bin', Buffer.alloc(0)), status.UNAUTHENTICATED)
    assert.equal(await call('/robustmq.Peer/Meet', 'robustmq-hello-bin', Buffer.from([0xff])), status.INVALID_ARGUMENT)
    assert.equal(two.known.disks.get(1), undefined)
  })

  it('a non-loopback node requires a secret or certificates', async (context) => {
    const node = await GrpcTestNode.start(context, { nodeId: 1 })
    const logger = { log: () => undefined, scope: () => logger }
    const metrics = {
      counter: () => ({ add: () => undefined }),
      gauge: () => undefined,
      histogram: () => ({ observe: () => undefined }),
    }
    const ports = { logger, metrics, clock: undefined as never, random: undefined as never, crash: () => undefined }
    const self = { clusterName: 'bench', nodeId: 1, diskId: 'd', bootEpoch: 1, address: '' }
    const options = { host: '0.0.0.0', port: 0, protection: OPEN, messageBytesMax: 1024, directSocket: () => assert.fail('a stream') }
    assert.throws(() => createClusterGrpc(ports, self, node.known, options), /protected by a secret or by certificates/)
  })
})

describe('certificates of nodes', { skip: withoutOpenssl }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'robustmq-node-tls-'))
  after(() => rmSync(directory, { recursive: true }))
  const own = new Authority(directory, 'own')
  const foreign = new Authority(directory, 'foreign')
  const pem = (path: string): PemFile => ({ path, bytes: readFileSync(path) })

  const tls = (issuer: Authority, name: string, names = `DNS:${name}`): ClusterProtection => {
    const { cert, key } = issuer.issue(name, { names })
    return { secret: '', tls: { cert: pem(cert), key: pem(key), ca: pem(own.cert) } }
  }

  it('nodes with certificates for their ids talk', async (context) => {
    const [one, two] = await pair(context, { protection: tls(own, 'node-1') }, { protection: tls(own, 'node-2') })
    one.send(2, 'a word')
    one.send(2, 'an entry', 'append')
    await two.until(() => two.frames.length === 2)
    assert.equal(two.counts.get(SOCKET_STREAMS), 2)
  })

  it('a node that calls with the certificate of another node is refused', async (context) => {
    const [, two] = await refusedPair(context, { protection: tls(own, 'node-3') }, { protection: tls(own, 'node-2') })
    assert.match(two.reasons()[0] ?? '', /is not one for "node-1"/)
  })

  it("a server that presents another node's certificate is rejected", async (context) => {
    const [one] = await refusedPair(context, { protection: tls(own, 'node-1') }, { protection: tls(own, 'node-3') })
    assert.match(one.reasons()[0] ?? '', /cannot reach node 2 .*node-2/)
  })

  it('a certificate from another CA is rejected', async (context) => {
    const [one] = await refusedPair(context, { protection: tls(foreign, 'node-1') }, { protection: tls(own, 'node-2') })
    assert.match(one.reasons()[0] ?? '', /cannot reach node 2/)
  })

  it('replaced certificates are presented and required after a reload, without a restart', async (context) => {
    const newly = (name: string): ClusterTls => {
      const { cert, key } = foreign.issue(`new-${name}`, { names: `DNS:${name}` })
      return { cert: pem(cert), key: pem(key), ca: pem(foreign.cert) }
    }
    const two = await GrpcTestNode.start(context, {
      nodeId: 2,
      protection: tls(own, 'node-2'),
      readTls: () => Promise.resolve(newly('node-2')),
    })
    const one = await GrpcTestNode.start(context, { nodeId: 1, protection: { secret: '', tls: newly('node-1') } })
    one.knows(two)
    await one.until(() => one.unreachable.length > 0)
    await two.server.reload()
    // Frames sent while disconnected are lost. The loss is reported, and they are resent.
    const speak = (from: GrpcTestNode, to: GrpcTestNode): void => {
      from.send(to.nodeId, 'a word')
      void from.until(() => {
        from.send(to.nodeId, 'a word')
        return to.frames.length > 0
      })
    }
    speak(one, two)
    await two.until(() => two.frames.length > 0)
    two.knows(one)
    speak(two, one)
    await one.until(() => one.frames.length > 0)
  })

  it('a node does not start with a certificate that is not its own, or a key that is not of the certificate', () => {
    const own1 = tls(own, 'node-1').tls as ClusterTls
    const other = tls(own, 'node-3').tls as ClusterTls
    const invalid = (words: RegExp) => (error: unknown) => isPlatformError(error, ERROR_CODES.configInvalid) && words.test(error.message)
    checkClusterTls(own1, 1)
    assert.throws(() => checkClusterTls(other, 1), invalid(/is not for "node-1"/))
    assert.throws(() => checkClusterTls({ ...own1, key: other.key }, 1), invalid(/cannot use cluster.tls_cert/))
    assert.throws(() => checkClusterTls({ ...own1, ca: { path: 'ca', bytes: Buffer.alloc(0) }, cert: other.key }, 1), invalid(/cannot use/))
  })

  it('a plaintext caller is rejected', async (context) => {
    const [one] = await refusedPair(context, {}, { protection: tls(own, 'node-2') })
    assert.match(one.reasons()[0] ?? '', /cannot reach node 2/)
  })
})
