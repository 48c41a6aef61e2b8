// SPDX-License-Identifier: Apache-2.0
// Session takeover from the previous owner, over RPCs that can fail.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { BrokerIdentity, Session } from '#contract/record/session'
import { SESSION_SERVICE, SessionTakeovers, takeoverService } from '#messaging'
import { RpcMesh } from '../../meta/rpc-mesh.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { settled } from '../shard-store-fake.ts'

const X: BrokerIdentity = { node: 1, bootEpoch: 3 }

const sessionOf = (clientId: string, epoch: number, owner: BrokerIdentity | undefined = X): Session => ({
  tenant: 'default',
  clientId,
  uid: 1,
  epoch,
  owner,
  expirySeconds: 60,
  disconnectedAtMs: 0,
  will: undefined,
})

function setUp() {
  const clock = new ManualClock()
  const mesh = new RpcMesh()
  const given: string[] = []
  const fenced: BrokerIdentity[] = []
  const service = takeoverService(clock, async ({ clientId }, epoch) => {
    given.push(`${clientId} ${epoch}`)
    if (clientId === 'busy') await new Promise(() => {})
  })
  mesh.endpoint(1).server.register(SESSION_SERVICE, service)
  const revoked: BrokerIdentity[] = []
  const appendRights = { revoke: async (broker: BrokerIdentity) => void revoked.push(broker) }
  const liveness = { isFenced: (incarnation: BrokerIdentity) => fenced.includes(incarnation), hasMetadata: true, appendRights }
  const yields = new SessionTakeovers(mesh.endpoint(2).client, clock, liveness, { allows: () => true })
  const displace = (clientId: string, epoch: number) => yields.displace(sessionOf(clientId, epoch - 1), sessionOf(clientId, epoch))
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds; left > 0; left--) {
      clock.advance(1000)
      await settled()
    }
  }
  return { mesh, given, fenced, revoked, clock, yields, displace, pass, service }
}

test('a takeover calls the previous owner once and waits for its reply', async () => {
  const { mesh, given, displace, pass } = setUp()
  await displace('c', 7)
  assert.deepEqual(given, ['c 7'])
  await pass(5)
  assert.equal(mesh.calls.length, 1)
})

test('a broker loses its right to append unless it confirms that nothing of the session is in flight', async () => {
  const { mesh, revoked, clock, displace } = setUp()
  await displace('idle', 7)
  assert.deepEqual(revoked, [])
  const busy = displace('busy', 7)
  await settled()
  clock.advance(450)
  await busy
  assert.deepEqual(revoked, [X])
  mesh.cut.add(1)
  await displace('idle', 8)
  await displace('idle', 9)
  assert.deepEqual(revoked, [X, X, X])
})

test('an unreachable broker blocks no takeover, and receives the missed ones when it recovers', async () => {
  const { mesh, given, displace, pass } = setUp()
  mesh.cut.add(1)
  for (let at = 0; at < 250; at++) await displace(`c${at}`, 5)
  await displace('c0', 9)
  await pass(3)
  assert.ok(mesh.calls.length < 10, 'it is not asked for each session as long as it does not answer')
  mesh.cut.clear()
  await pass(1)
  assert.deepEqual([given.length, new Set(given).size, given.includes('c0 9'), given.includes('c0 5')], [250, 250, true, false])
  await displace('late', 6)
  assert.ok(given.includes('late 6'))
})

test('calls to a fenced broker are not retried', async () => {
  const { mesh, fenced, displace, pass } = setUp()
  mesh.cut.add(1)
  await displace('c', 5)
  fenced.push(X)
  await pass(1)
  const calls = mesh.calls.length
  await displace('d', 5)
  await pass(5)
  assert.equal(mesh.calls.length, calls)
})

test('a malformed request is rejected', async () => {
  const { service } = setUp()
  for (const text of ['', 'null', '[]', '{"version":2}', '{"version":1,"tenant":"default","clientId":"c","epoch":"1"}']) {
    const answer = service.unary.get('yield')?.(Buffer.from(text), { nodeId: 2, bootEpoch: 1 })
    await assert.rejects(
      async () => answer,
      (error) => isPlatformError(error, ERROR_CODES.invalid),
    )
  }
})
